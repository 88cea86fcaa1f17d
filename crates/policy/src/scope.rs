//! The server's account and region.
//!
//! Policies from AWS name an account and a region. A server that was given none takes the named
//! one as its own. That is safe only while a caller's policies name one: a right to the tables of
//! a test account must not open those of production.

use crate::arn::{Fields, Place};
use crate::context::Facts;
use crate::document::Invalid;
use crate::json::shown;
use crate::statement::Statement;

/// The account in the ARNs of responses. In a `Resource` it always means this cluster.
pub(crate) const OWN_ACCOUNT: &str = "000000000000";

/// How the regions outside the partition `aws` begin, by botocore's `partitions.json`.
const PARTITIONS: [(&str, &str); 7] = [
    ("cn-", "aws-cn"),
    ("eu-isoe-", "aws-iso-e"),
    ("eusc-", "aws-eusc"),
    ("us-gov-", "aws-us-gov"),
    ("us-iso-", "aws-iso"),
    ("us-isob-", "aws-iso-b"),
    ("us-isof-", "aws-iso-f"),
];

/// The account and the region in our ARNs. Where one is not set, any matches.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Scope {
    /// Twelve digits.
    pub account: Option<String>,
    /// Such as `eu-west-1`.
    pub region: Option<String>,
}

impl Scope {
    /// The account, by default `000000000000`.
    pub fn account(&self) -> &str {
        self.account.as_deref().unwrap_or(OWN_ACCOUNT)
    }

    /// The region, by default `local`.
    pub fn region(&self) -> &str {
        self.region.as_deref().unwrap_or("local")
    }

    /// The region's partition, which counts beside `aws`.
    pub(crate) fn partition(&self) -> &'static str {
        let found = PARTITIONS.iter().find(|it| self.region().starts_with(it.0));
        found.map_or("aws", |it| it.1)
    }

    /// Whether an ARN of this partition can be ours.
    pub fn has_partition(&self, name: &str) -> bool {
        name == "aws" || name == self.partition()
    }

    /// Refuses statements that name several places where this scope sets none.
    pub(crate) fn check(&self, statements: &[&Statement]) -> Result<(), Invalid> {
        if self.account.is_none() {
            check_one(statements, "accounts", "account", |it| &it.account)?;
        }
        if self.region.is_none() {
            check_one(statements, "regions", "region", |it| &it.region)?;
            check_one(statements, "partitions", "region", |it| &it.partition)?;
        }
        Ok(())
    }
}

fn check_one(
    statements: &[&Statement],
    what: &str,
    setting: &str,
    field: fn(&Fields) -> &Place,
) -> Result<(), Invalid> {
    let named = || {
        let all = statements.iter();
        all.flat_map(|it| it.arns().map(move |arn| (&it.label, field(arn))))
            .filter(|it| it.1.is_named && it.1.text != OWN_ACCOUNT)
    };
    let exact = named().find(|it| !it.1.text.contains(['*', '?']));
    let Some((label, ours)) = exact.or_else(|| named().next()) else {
        return Ok(());
    };
    match named().find(|it| !it.1.pattern.matches(&ours.text, Facts::NONE)) {
        None => Ok(()),
        Some((other_label, other)) => Err(Invalid::new(
            other_label,
            &format!(
                "the policies name several {what}: `{}` here, and `{}` in {label}; \
                 set `{setting}` in the file of keys",
                shown(&other.text),
                shown(&ours.text)
            ),
        )),
    }
}
