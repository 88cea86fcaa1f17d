//! The `Principal` of a trust policy.

use serde_json::value::RawValue;

use crate::arn::Arn;
use crate::json::{self, Object, shown};
use crate::scope::Scope;

/// Who wants to assume a role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Who<'a> {
    /// An access key, by its ARN.
    User(&'a str),
    /// The holder of a web token, by its issuer's URL without `https://`.
    Issuer(&'a str),
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Principal {
    Anyone,
    Account(String),
    User(String),
    Issuer {
        account: Option<String>,
        url: String,
    },
}

impl Principal {
    /// Leaves out those that never call us, such as AWS's services.
    pub(crate) fn parse_all(json: &RawValue) -> Result<Vec<Self>, String> {
        if json::string(json).is_some_and(|it| it == "*") {
            return Ok(vec![Self::Anyone]);
        }
        let object = Object::parse("`Principal`", json)?;
        object.only(&["AWS", "Federated", "Service", "CanonicalUser"])?;
        let mut all = Vec::new();
        // A list is empty once its last caller was removed, and that removal must hold.
        for (kind, names) in object.0.iter().filter(|it| !json::list(it.1).is_empty()) {
            for name in json::strings(kind, names)? {
                match kind.as_str() {
                    "AWS" if name == "*" => all.push(Self::Anyone),
                    _ if name.contains(['*', '?']) => {
                        return Err(format!(
                            "the principal `{}` has a wildcard; use a condition for that",
                            shown(&name)
                        ));
                    }
                    "AWS" => all.push(Self::of_aws(&name)?),
                    "Federated" => all.extend(Self::federated(&name)?),
                    _ => {}
                }
            }
        }
        Ok(all)
    }

    fn of_aws(name: &str) -> Result<Self, String> {
        match Arn::split(name) {
            Some(arn) if arn.resource == "root" => Ok(Self::Account(arn.account.to_owned())),
            Some(_) => Ok(Self::User(name.to_owned())),
            None if name.len() == 12 && name.bytes().all(|it| it.is_ascii_digit()) => {
                Ok(Self::Account(name.to_owned()))
            }
            None => Err(format!(
                "the principal `{}` is neither an account nor an ARN; write it like \
                 `arn:aws:iam::ACCOUNT:user/ID`",
                shown(name)
            )),
        }
    }

    fn federated(name: &str) -> Result<Option<Self>, String> {
        let (account, url) = match Arn::split(name) {
            Some(arn) if arn.resource.starts_with("saml-provider/") => return Ok(None),
            Some(arn) => (
                Some(arn.account),
                arn.resource.strip_prefix("oidc-provider/"),
            ),
            None => (None, Some(name).filter(|it| !it.starts_with("arn:"))),
        };
        match url {
            Some(url) if !url.is_empty() && !url.starts_with("https://") => {
                Ok(Some(Self::Issuer {
                    account: account.map(str::to_owned),
                    url: url.trim_end_matches('/').to_owned(),
                }))
            }
            _ => Err(format!(
                "the principal `{}` is not an issuer; write it like \
                 `arn:aws:iam::ACCOUNT:oidc-provider/HOST`, without `https://`",
                shown(name)
            )),
        }
    }

    /// The account that it names.
    pub(crate) fn account(&self) -> Option<&str> {
        match self {
            Self::Anyone => None,
            Self::Account(account) => Some(account),
            Self::User(arn) => Arn::split(arn).map(|it| it.account),
            Self::Issuer { account, .. } => account.as_deref(),
        }
    }

    pub(crate) fn includes(&self, who: Who<'_>, scope: &Scope, in_deny: bool) -> bool {
        let is_ours = |arn| Arn::split(arn).is_some_and(|it| it.account == scope.account());
        match (self, who) {
            (Self::Anyone, Who::User(arn)) => in_deny || is_ours(arn),
            // Only a statement that names the issuer has been checked for its condition on `sub`.
            (Self::Anyone, Who::Issuer(_)) => in_deny,
            (Self::Account(account), Who::User(arn)) => account == scope.account() && is_ours(arn),
            (Self::User(named), Who::User(arn)) => {
                let partition = Arn::split(named).map_or("", |it| it.partition);
                scope.has_partition(partition)
                    && named.replacen(partition, "aws", 1) == arn
                    && is_ours(arn)
            }
            (Self::Issuer { account, url }, Who::Issuer(issuer)) => {
                url == issuer.trim_end_matches('/')
                    && account.as_ref().is_none_or(|it| it == scope.account())
            }
            _ => false,
        }
    }
}
