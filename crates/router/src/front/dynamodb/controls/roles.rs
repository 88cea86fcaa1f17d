//! On a server without access keys, the key `role:FUNCTION` has the rights of that function's role.

use std::collections::BTreeMap;
use std::sync::Arc;

use ::dynamodb::access::{AccessKey, Principal};
use ::dynamodb::{Error, Exception};
use policy::{Kind, Policies, Policy, Scope};
use transfer::Role;

use super::Controls;
use super::members::quoted;
use crate::core::access::keyring::Grant;

const PREFIX: &str = "role:";

impl Controls {
    /// The rights of the role that the key in the header `Authorization` names. `None` for any other key.
    pub(crate) fn role(&self, authorization: Option<&str>) -> Result<Option<Arc<Grant>>, Error> {
        let Some(name) = authorization.and_then(function_in) else {
            return Ok(None);
        };
        if let Some(grant) = self.grants.lock().get(name) {
            return Ok(Some(Arc::clone(grant)));
        }
        let refusal = |reason: String| {
            let message = format!("The key {PREFIX}{} has no role: {reason}", quoted(name));
            Error::new(Exception::UnrecognizedClient, message)
        };
        let function = self.settings.functions.get(name);
        let function = function.ok_or_else(|| refusal(self.unknown(name)))?;
        let role = function.role.clone().map_err(refusal)?;
        let grant = Arc::new(grant(name, &role).map_err(refusal)?);
        let mut grants = self.grants.lock();
        grants.insert(name.to_owned(), Arc::clone(&grant));
        Ok(Some(grant))
    }
}

/// The header has `Credential=KEY/DAY/REGION/SERVICE/aws4_request`.
fn function_in(header: &str) -> Option<&str> {
    let (_, credential) = header.split_once("Credential=")?;
    credential.strip_prefix(PREFIX)?.split(['/', ',']).next()
}

fn grant(function: &str, role: &Role) -> Result<Grant, String> {
    let reason = |invalid: policy::Invalid| {
        if role.has_secret {
            return "a statement is invalid, and the reason may show a secret".to_owned();
        }
        invalid.to_string()
    };
    let scope = Scope {
        account: None,
        region: Some(role.region.clone()),
    };
    let mut all = Vec::new();
    for (place, text) in &role.policies {
        let policy = Policy::parse(place, text, Kind::Identity).map_err(reason)?;
        // A test must show what AWS would allow, so a leak is no error here.
        let warnings = [policy.leaks(&scope), policy.warnings(&scope)].concat();
        for warning in warnings.iter().filter(|_| !role.has_secret) {
            tracing::warn!("{PREFIX}{}: {warning}", quoted(function));
        }
        all.push(Arc::new(policy));
    }
    let policies = Policies::new(all, &scope).map_err(reason)?;
    let key = AccessKey::with_policies(&format!("{PREFIX}{function}"), policies);
    let (tags, claims) = (BTreeMap::new(), BTreeMap::new());
    let principal = Principal::session(&role.name, function, &tags, &claims, &scope);
    let mut grant = Grant::new(key, principal);
    // A deployed function calls DynamoDB over TLS.
    grant.assumes_tls = true;
    Ok(grant)
}

#[cfg(test)]
mod tests {
    use super::super::ControlSettings;
    use super::*;

    #[test]
    fn only_the_key_of_a_role_is_judged_and_a_missing_role_has_a_reason() {
        let function = |role: Result<&str, &str>| transfer::Function {
            variables: BTreeMap::new(),
            role: role.map_err(str::to_owned).map(|text| {
                Arc::new(Role {
                    name: "ShipRole".to_owned(),
                    region: "eu-west-1".to_owned(),
                    policies: vec![("t.yml, line 3".to_owned(), text.to_owned())],
                    has_secret: false,
                })
            }),
        };
        let all = r#"{"Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}]}"#;
        let functions = [
            ("Ship", Ok(all)),
            ("Faulty", Ok(r#"{"Statement": [{"Effect": "Maybe"}]}"#)),
            ("Lost", Err("it is elsewhere")),
        ];
        let controls = Controls::new(ControlSettings {
            functions: functions.map(|it| (it.0.to_owned(), function(it.1))).into(),
            ..ControlSettings::default()
        });
        let role = |key: &str| {
            let header = format!("AWS4-HMAC-SHA256 Credential={key}/20260101/local/dynamodb");
            controls.role(Some(&header))
        };
        assert!(controls.role(None).unwrap().is_none());
        assert!(role("Ship").unwrap().is_none());
        let arn = "arn:aws:sts::000000000000:assumed-role/ShipRole/Ship";
        assert_eq!(role("role:Ship").unwrap().unwrap().principal.arn, arn);
        for (key, reason) in [
            ("role:ship", "it has Faulty, Lost, Ship"),
            ("role:", "the seed has no function"),
            ("role:Faulty", "t.yml, line 3"),
            ("role:Lost", "it is elsewhere"),
        ] {
            let message = role(key).unwrap_err().message;
            assert!(message.contains(reason), "{message}");
        }
    }
}
