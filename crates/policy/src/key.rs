//! The condition keys that the server can supply.
//!
//! A key that the server never supplies would look absent, and an absent key makes many operators
//! true. So a policy may use only the keys on these lists.

use crate::document::Kind;
use crate::json::shown;

pub(crate) const LEADING_KEYS: &str = "dynamodb:LeadingKeys";
pub(crate) const FULL_TABLE_SCAN: &str = "dynamodb:FullTableScan";
pub(crate) const FUNCTION_ARN: &str = "lambda:FunctionArn";

/// These limit which items or attributes a caller reaches.
const ON_ITEMS: &[&str] = &[
    LEADING_KEYS,
    "dynamodb:Attributes",
    "dynamodb:Select",
    "dynamodb:ReturnValues",
    "dynamodb:SecondPartitionKeyValues",
    "dynamodb:ThirdPartitionKeyValues",
    "dynamodb:FourthPartitionKeyValues",
    FULL_TABLE_SCAN,
];

const OTHERS: &[&str] = &[
    "dynamodb:ReturnConsumedCapacity",
    "dynamodb:EnclosingOperation",
    "aws:CurrentTime",
    "aws:EpochTime",
    "aws:PrincipalAccount",
    "aws:PrincipalArn",
    "aws:PrincipalIsAWSService",
    "aws:PrincipalType",
    "aws:RequestedRegion",
    "aws:ResourceAccount",
    "aws:SecureTransport",
    "aws:SourceIp",
    "aws:TagKeys",
    "aws:TokenIssueTime",
    "aws:userid",
    "aws:username",
    FUNCTION_ARN,
    "sts:ExternalId",
    "sts:RoleSessionName",
];

const TAGS: &[&str] = &["aws:PrincipalTag/", "aws:RequestTag/", "aws:ResourceTag/"];
const CLAIMS: &[&str] = &["sub", "aud", "amr"];
/// The claims of a web token that only a trust policy can use. All but the first two are GitHub's.
pub const TRUST_CLAIMS: &[&str] = &[
    "oaud",
    "email",
    "actor",
    "actor_id",
    "enterprise_id",
    "environment",
    "job_workflow_ref",
    "ref",
    "repository",
    "repository_id",
    "repository_owner_id",
    "workflow",
];

/// The names of the lists, in their usual spelling.
pub(crate) fn listed() -> impl Iterator<Item = &'static str> {
    ON_ITEMS.iter().chain(OTHERS).copied()
}

/// The listed names and the prefixes of tags that none of these keys has.
pub(crate) fn unused(keys: &[&Key]) -> Vec<&'static str> {
    let names = listed().filter(|name| !keys.iter().any(|it| same(&it.name, name)));
    let is_unused = |prefix: &&str| !keys.iter().any(|it| has_prefix(&it.name, prefix));
    names
        .chain(TAGS.iter().copied().filter(is_unused))
        .collect()
}

/// Whether two texts differ only in case.
pub(crate) fn same(one: &str, other: &str) -> bool {
    if one == other {
        return true;
    }
    let mut pairs = one.bytes().zip(other.bytes());
    match pairs.find(|(one, other)| !one.eq_ignore_ascii_case(other)) {
        None => one.len() == other.len(),
        Some((one, other)) if one.is_ascii() && other.is_ascii() => false,
        Some(_) => folded(one).eq(folded(other)),
    }
}

pub(crate) fn folded(text: &str) -> impl Iterator<Item = char> {
    text.chars().flat_map(char::to_lowercase)
}

pub(crate) fn has_prefix(name: &str, prefix: &str) -> bool {
    let start = name.get(..prefix.len());
    start.is_some_and(|it| it.eq_ignore_ascii_case(prefix))
}

/// A key of a condition or a variable.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Key {
    pub(crate) name: String,
    is_known: bool,
    is_only_for_trust: bool,
    pub(crate) is_of_dynamodb: bool,
}

impl Key {
    pub(crate) fn parse(name: &str) -> Result<Self, String> {
        let usual = if same(name, "dynamodb:FirstPartitionKeyValues") {
            Some(LEADING_KEYS)
        } else {
            listed().find(|it| same(it, name))
        };
        let is_of_dynamodb = has_prefix(name, "dynamodb:");
        if is_of_dynamodb && usual.is_none() {
            return Err(format!(
                "the condition key `{}` is unknown; correct or remove it",
                shown(name)
            ));
        }
        let is_tag = |it: &&str| has_prefix(name, it) && name.len() > it.len();
        let is_tag = TAGS.iter().any(is_tag);
        let claim = name.rsplit_once(':').filter(|(issuer, claim)| {
            !is_tag
                && !same(issuer, "aws")
                && CLAIMS.iter().chain(TRUST_CLAIMS).any(|it| same(it, claim))
        });
        Ok(Self {
            name: match claim {
                // A slash at the end of an issuer's name does not count, as in a `Principal`.
                Some((issuer, claim)) => format!("{}:{claim}", issuer.trim_end_matches('/')),
                None => usual.unwrap_or(name).to_owned(),
            },
            is_known: usual.is_some() || is_tag || claim.is_some(),
            is_only_for_trust: claim
                .is_some_and(|(_, claim)| !CLAIMS.iter().any(|it| same(it, claim))),
            is_of_dynamodb,
        })
    }

    pub(crate) fn is_known_in(&self, kind: Kind) -> bool {
        self.is_known && (kind == Kind::Trust || !self.is_only_for_trust)
    }

    /// Whether it singles out partition keys or attributes of a read.
    pub(crate) fn names_parts(&self) -> bool {
        self.is_on_items() && ![FULL_TABLE_SCAN, "dynamodb:ReturnValues"].contains(&&*self.name)
    }

    pub(crate) fn is_on_items(&self) -> bool {
        ON_ITEMS.contains(&self.name.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_the_same_if_their_lower_case_is() {
        let names = [
            "",
            "a",
            "A",
            "ab",
            "aB",
            "ak",
            "a\u{212a}",
            "aé",
            "AÉ",
            "aè",
            "aéb",
            "aÉc",
            "İ",
            "i",
            "i\u{307}",
        ];
        for one in names {
            for other in names {
                let expected = folded(one).eq(folded(other));
                assert_eq!(same(one, other), expected, "{one} {other}");
            }
        }
    }
}
