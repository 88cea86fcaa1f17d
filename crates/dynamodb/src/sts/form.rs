//! Reads requests, which are HTML forms. The limits are those of STS's model in botocore.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use model::CollectTree as _;
use percent_encoding::percent_decode;

use super::web_token::WebIdentity;
use super::{Code, Fault};
use crate::Error;
use crate::access::Requester;

const VERSION: &str = "2011-06-15";
const DEFAULT_SECONDS: u64 = 3600;
pub(super) const SECONDS: RangeInclusive<u64> = 900..=43_200;
const MAX_TAGS: usize = 50;

/// The calls of STS that this server answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// An access key asks for a temporary key.
    AssumeRole,
    /// The holder of a web token asks for one.
    AssumeRoleWithWebIdentity,
    /// A key asks for its own name.
    GetCallerIdentity,
}

impl Action {
    /// Its name in a request.
    pub fn name(self) -> &'static str {
        match self {
            Self::AssumeRole => "AssumeRole",
            Self::AssumeRoleWithWebIdentity => "AssumeRoleWithWebIdentity",
            Self::GetCallerIdentity => "GetCallerIdentity",
        }
    }

    /// `None` if the form names another call, or none.
    pub fn of(body: &[u8]) -> Option<Self> {
        let (_, name) = pairs(body).find(|(name, _)| *name == b"Action")?;
        let all = [
            Self::AssumeRole,
            Self::AssumeRoleWithWebIdentity,
            Self::GetCallerIdentity,
        ];
        all.into_iter().find(|it| it.name().as_bytes() == name)
    }
}

/// What a caller asks of a role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assume {
    pub(super) partition: String,
    pub(super) account: String,
    pub(super) role: String,
    pub(super) name: String,
    pub(super) seconds: u64,
    pub(super) tags: BTreeMap<String, String>,
    pub(super) external_id: Option<String>,
}

impl Assume {
    pub(super) fn arn(&self) -> String {
        format!(
            "arn:{}:iam::{}:role/{}",
            self.partition, self.account, self.role
        )
    }

    /// For the audit log, if the access key with this id asks.
    pub fn by_key(&self, id: &str) -> Requester {
        Requester {
            role: self.role.clone(),
            issuer: None,
            subject: id.to_owned(),
            tags: self.tags.clone(),
        }
    }

    /// The same for the holder of a web token.
    pub fn by_token(&self, identity: &WebIdentity) -> Requester {
        Requester {
            issuer: Some(identity.issuer.clone()),
            tags: identity.terms.tags.clone(),
            ..self.by_key(&identity.subject)
        }
    }
}

/// The parameters that have not been read yet. It can hold a token, so it has no `Debug`.
pub struct Form(BTreeMap<String, String>);

impl Form {
    /// Decodes a body.
    pub fn parse(body: &[u8]) -> Result<Self, Fault> {
        let mut parameters = BTreeMap::new();
        for (name, value) in pairs(body) {
            if parameters.insert(decode(name)?, decode(value)?).is_some() {
                return Err(invalid("The form has a parameter twice. Send each once"));
            }
        }
        parameters.remove("Action");
        if parameters.remove("Version").is_some_and(|it| it != VERSION) {
            return Err(invalid(format!("Version must be {VERSION}")));
        }
        Ok(Self(parameters))
    }

    /// The parameters of `AssumeRole`.
    pub fn assume_role(mut self) -> Result<Assume, Fault> {
        let mut assume = self.assume()?;
        let mut tags = Vec::new();
        while let Some(key) = self.take(&format!("Tags.member.{}.Key", tags.len() + 1)) {
            let value = self.required(&format!("Tags.member.{}.Value", tags.len() + 1))?;
            tags.push((key, value));
        }
        assume.tags = checked_tags(tags)?;
        // They have no effect, because a session can't assume another role.
        for number in 1..=MAX_TAGS {
            let key = self.take(&format!("TransitiveTagKeys.member.{number}"));
            if key.is_some_and(|key| !assume.tags.keys().any(|it| it.eq_ignore_ascii_case(&key))) {
                return Err(invalid("TransitiveTagKeys must name keys of Tags"));
            }
        }
        assume.external_id = self.take("ExternalId");
        if let Some(id) = &assume.external_id {
            check_name("ExternalId", id, 2..=1224, "_+=,.@:/-")?;
        }
        self.end().map(|()| assume)
    }

    /// The parameters of `AssumeRoleWithWebIdentity`, and its token.
    pub fn assume_role_with_web_identity(mut self) -> Result<(Assume, String), Fault> {
        let assume = self.assume()?;
        let token = self.required("WebIdentityToken")?;
        check_length("WebIdentityToken", &token, 4..=20_000)?;
        self.end().map(|()| (assume, token))
    }

    /// Fails if a parameter is left. To ignore one, such as `Policy`, could widen a right.
    pub fn end(mut self) -> Result<(), Fault> {
        // SDKs send an empty list as its name.
        let lists = [
            "Tags",
            "TransitiveTagKeys",
            "PolicyArns",
            "ProvidedContexts",
        ];
        self.0
            .retain(|name, value| !(value.is_empty() && lists.contains(&name.as_str())));
        let Some(name) = self.0.keys().next() else {
            return Ok(());
        };
        // Any other text may be a secret in the wrong place.
        let name = name.split('.').next().unwrap_or_default();
        let is_word = name.len() <= 24 && name.bytes().all(|it| it.is_ascii_alphabetic());
        let name = if is_word { name } else { "with this name" };
        Err(invalid(format!(
            "Mini-DynamoDB does not support the parameter {name} in this place. Leave it out"
        )))
    }

    fn assume(&mut self) -> Result<Assume, Fault> {
        let arn = self.required("RoleArn")?;
        check_name("RoleArn", &arn, 20..=2048, "_+=,.@:/-")?;
        let parts = arn
            .strip_prefix("arn:")
            .and_then(|it| it.split_once(":iam::"));
        let (partition, rest) = parts.unwrap_or_default();
        let parts = rest
            .split_once(":role/")
            .filter(|_| partition.starts_with("aws"));
        let is_account = |it: &str| it.len() == 12 && it.bytes().all(|it| it.is_ascii_digit());
        let Some((account, role)) = parts.filter(|(account, _)| is_account(account)) else {
            return Err(invalid(
                "RoleArn is invalid. Write it like arn:aws:iam::000000000000:role/NAME",
            ));
        };
        let name = self.required("RoleSessionName")?;
        check_name("RoleSessionName", &name, 2..=64, "_+=,.@-")?;
        let seconds = self.take("DurationSeconds");
        let seconds = seconds.map_or(Some(DEFAULT_SECONDS), |it| it.parse().ok());
        let Some(seconds) = seconds.filter(|it| SECONDS.contains(it)) else {
            let (least, most) = SECONDS.into_inner();
            let limit = format!("Member must be a number from {least} to {most}");
            return Err(broken("DurationSeconds", &limit));
        };
        Ok(Assume {
            partition: partition.to_owned(),
            account: account.to_owned(),
            role: role.to_owned(),
            name,
            seconds,
            tags: BTreeMap::new(),
            external_id: None,
        })
    }

    fn take(&mut self, name: &str) -> Option<String> {
        self.0.remove(name)
    }

    fn required(&mut self, name: &str) -> Result<String, Fault> {
        let value = self.take(name);
        value.ok_or_else(|| broken(name, "Member must not be null"))
    }
}

/// Whether the name and the value of a session's tag may have this character.
pub(crate) fn is_tag_character(it: char) -> bool {
    it.is_alphanumeric() || it.is_whitespace() && !it.is_control() || "_.:/=+-@".contains(it)
}

/// The tags of a session, from a form or a web token.
pub(super) fn checked_tags(tags: Vec<(String, String)>) -> Result<BTreeMap<String, String>, Fault> {
    if tags.len() > MAX_TAGS {
        let rule = format!("Member must have length less than or equal to {MAX_TAGS}");
        return Err(broken("Tags", &rule));
    }
    let mut seen = BTreeSet::new();
    for (key, value) in &tags {
        check_length("Tags.Key", key, 1..=128)?;
        check_length("Tags.Value", value, 0..=256)?;
        if !key.chars().chain(value.chars()).all(is_tag_character) {
            let rule = "Member must consist of letters, digits, blanks and _.:/=+-@";
            return Err(broken("Tags", rule));
        }
        // Policies can't tell such keys apart.
        if !seen.insert(key.to_lowercase()) {
            return Err(invalid("Two tags have the same key, ignoring case"));
        }
    }
    Ok(tags.into_iter().collect_tree())
}

fn pairs(body: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    let pairs = body.split(|it| *it == b'&').filter(|it| !it.is_empty());
    pairs.map(|pair| {
        let mut parts = pair.splitn(2, |it| *it == b'=');
        let name = parts.next().unwrap_or_default();
        (name, parts.next().unwrap_or_default())
    })
}

fn decode(text: &[u8]) -> Result<String, Fault> {
    let blank = |it: &u8| if *it == b'+' { b' ' } else { *it };
    let text: Vec<_> = text.iter().map(blank).collect();
    let decoded = percent_decode(&text).decode_utf8().map(Cow::into_owned);
    decoded.map_err(|_| invalid("The form is not in UTF-8"))
}

fn check_length(member: &str, value: &str, length: RangeInclusive<usize>) -> Result<(), Fault> {
    if length.contains(&value.chars().count()) {
        return Ok(());
    }
    let (least, most) = length.into_inner();
    let rule = format!("Member must have a length from {least} to {most}");
    Err(broken(member, &rule))
}

/// `signs` are allowed besides ASCII's letters and digits.
fn check_name(
    member: &str,
    value: &str,
    length: RangeInclusive<usize>,
    signs: &str,
) -> Result<(), Fault> {
    check_length(member, value, length)?;
    let is_allowed = |it: char| it.is_ascii_alphanumeric() || signs.contains(it);
    if value.chars().all(is_allowed) {
        return Ok(());
    }
    let rule = format!("Member must consist of letters, digits and {signs}");
    Err(broken(member, &rule))
}

fn broken(member: &str, rule: &str) -> Fault {
    invalid(Error::constraint(member, rule).message)
}

fn invalid(message: impl Into<String>) -> Fault {
    Fault::new(Code::Validation, message)
}
