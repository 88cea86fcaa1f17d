//! Chooses where the keys of a side come from.
//!
//! A URL may be anybody's server. So it gets a session token only from a profile that the user has
//! named for it, and never the machine's role.

use super::Keys;
use super::profile::Profile;
use crate::commands::sync::address::Service;
use crate::commands::sync::side::{Side, Variables};

pub(super) enum Provider {
    Fixed(Keys),
    Profile(String, Variables),
    Role(Variables),
}

impl Provider {
    /// Also returns how messages name the keys.
    pub(super) fn choose(side: &Side<'_>) -> Result<(Self, String), String> {
        let get = |name: &str| side.variables.get(name);
        if let Some(name) = side.profile {
            return Ok(Self::profile(side, name));
        }
        let of_router = side.replaces_router().then(|| "MINIDYNAMO_KEY".to_owned());
        for name in [side.variable("KEY")].into_iter().chain(of_router) {
            if let Some(text) = get(&name) {
                let parts = text
                    .split_once(':')
                    .filter(|(id, secret)| !id.is_empty() && !secret.is_empty());
                let (id, secret) =
                    parts.ok_or_else(|| format!("{name} must have the form ID:SECRET"))?;
                return Ok((
                    Self::Fixed(Keys::new(id, secret, None)),
                    format!("the keys in {name}"),
                ));
            }
        }
        let token = get("AWS_SESSION_TOKEN").or(get("AWS_SECURITY_TOKEN"));
        match (
            get("AWS_ACCESS_KEY_ID"),
            get("AWS_SECRET_ACCESS_KEY"),
            side.aws_region(),
        ) {
            (Some(id), Some(secret), region) if region.is_some() || token.is_none() => {
                let origin = "the keys in the AWS_ variables".to_owned();
                Ok((Self::Fixed(Keys::new(id, secret, token)), origin))
            }
            (_, _, None) => Ok((
                Self::Fixed(Keys::new("dummy", "dummy", None)),
                "dummy keys".to_owned(),
            )),
            (None, None, Some(region)) => Self::of_machine(side, region),
            _ => Err(
                "only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set: set both"
                    .to_owned(),
            ),
        }
    }

    fn of_machine(side: &Side<'_>, region: &str) -> Result<(Self, String), String> {
        let mut variables = side.variables.clone();
        let named = named_profile(side.variables);
        if named.is_some() || variables.get("AWS_WEB_IDENTITY_TOKEN_FILE").is_none() {
            let name = named.unwrap_or("default");
            // A misspelt name must fail, and not lead to the role.
            if Profile::read(name, &variables)?.map_or(named.is_some(), |it| it.has_keys()) {
                return Ok(Self::profile(side, name));
            }
        }
        let sts = variables.0.entry("AWS_ENDPOINT_URL_STS".to_owned());
        sts.or_insert_with(|| Service::Sts.address(side, region));
        Ok((
            Self::Role(variables),
            "the keys of this machine's role".to_owned(),
        ))
    }

    fn profile(side: &Side<'_>, name: &str) -> (Self, String) {
        // The profile's program gets these. It must not ask our cluster for a role, or see its keys.
        let mut variables = side.variables.clone();
        variables
            .0
            .retain(|name, _| name != "AWS_ENDPOINT_URL" && !name.starts_with("MINIDYNAMO_"));
        if side.aws_region().is_none() {
            variables
                .0
                .retain(|name, _| !name.starts_with("AWS_CONTAINER_"));
            variables
                .0
                .insert("AWS_EC2_METADATA_DISABLED".to_owned(), "true".to_owned());
        }
        (
            Self::Profile(name.to_owned(), variables),
            format!("the keys of the profile `{name}`"),
        )
    }

    pub(super) async fn fetch(&self) -> Result<Keys, String> {
        match self {
            Self::Fixed(keys) => Ok(keys.clone()),
            Self::Profile(name, variables) => {
                let missing = "AWS's files `config` and `credentials` have no such profile";
                Profile::read(name, variables)?
                    .ok_or(missing)?
                    .keys(name, variables)
                    .await
            }
            Self::Role(variables) => {
                let keys = objects::role_keys(&variables.0)
                    .await
                    .map_err(|it| it.to_string())?;
                Ok(Keys::new(
                    &keys.key_id,
                    &keys.secret_key,
                    keys.token.as_deref(),
                ))
            }
        }
    }
}

fn named_profile(variables: &Variables) -> Option<&str> {
    let named = variables.get("AWS_PROFILE");
    named.or(variables.get("AWS_DEFAULT_PROFILE"))
}

/// A setting of AWS's tools, from its variable or else from the profile.
pub(in crate::commands::sync) fn is_switched_on(side: &Side<'_>, setting: &str) -> bool {
    let name = side.profile.or(named_profile(side.variables));
    // A file that can't be read is an error only if it must give the keys.
    let profile = Profile::read(name.unwrap_or("default"), side.variables).unwrap_or_default();
    let variable = format!("AWS_{}", setting.to_uppercase());
    let value = side.variables.get(&variable);
    let value = value.or(profile.as_ref().and_then(|it| it.get(setting)));
    value.is_some_and(|it| it.eq_ignore_ascii_case("true"))
}

/// The region in signatures. Some servers keep separate tables for each.
pub(in crate::commands::sync) fn region(side: &Side<'_>) -> Result<String, String> {
    let profile = side
        .profile
        .map_or(Ok(None), |name| Profile::read(name, side.variables))?;
    let region = side
        .aws_region()
        .or(profile.as_ref().and_then(|it| it.get("region")))
        .or(side.variables.get("AWS_REGION"))
        .or(side.variables.get("AWS_DEFAULT_REGION"));
    Ok(region.unwrap_or("us-east-1").to_owned())
}
