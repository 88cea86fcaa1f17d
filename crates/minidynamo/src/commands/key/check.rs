//! `key check`: asks the judge that routers ask, about a request that nobody sends.

use std::collections::BTreeMap;
use std::net::IpAddr;

use dynamodb::access::{AccessKey, AccessKeys, Principal};
use dynamodb::permission::{self, Allowed, Circumstances, Judge};
use serde::Serialize;

use crate::failure::Failure;
use crate::{moment, output};

const NOTES: &str = "\
Exits with 0 if the request is allowed, and with 1 if not. It judges a request over TLS that names no
attributes, for a table without tags.";

#[derive(Debug, clap::Args)]
#[group(id = "key_check")]
#[command(after_help = NOTES)]
pub(super) struct Args {
    /// A key's id, or role/NAME
    id: String,
    /// An action of IAM, such as `GetItem`
    action: String,
    /// A table, or TABLE/index/NAME
    table: String,
    /// The value of the partition key. In Base64 for a binary key, and for that of a plain value
    #[arg(long, value_name = "VALUE", allow_hyphen_values = true)]
    key: Option<String>,
    /// A tag that the caller passes when it assumes the role. May be repeated
    #[arg(long = "tag", value_name = "NAME=VALUE", value_parser = super::tag)]
    tags: Vec<(String, String)>,
    /// The caller's address, for `aws:SourceIp` [default: none]
    #[arg(long, value_name = "IP")]
    source_ip: Option<IpAddr>,
}

#[derive(Debug, Serialize)]
struct Verdict {
    allowed: bool,
    principal: String,
    action: String,
    resource: String,
    /// The Allow or the Deny that decides, if there is one.
    statement: Option<String>,
    /// One line for people.
    explanation: String,
}

pub(super) fn run(args: &Args, keys: &AccessKeys, is_json: bool) -> Result<(), Failure> {
    for warning in keys.warnings() {
        output::remark(&format!("warning: {warning}"));
    }
    let verdict = judge(args, keys, moment::now())?;
    output::print(&if is_json {
        output::json::render(&verdict)
    } else {
        verdict.explanation.clone()
    })?;
    if verdict.allowed {
        Ok(())
    } else {
        Err(Failure::new(verdict.explanation).reported())
    }
}

fn judge(args: &Args, keys: &AccessKeys, now_millis: u64) -> Result<Verdict, Failure> {
    let (key, mut principal) = caller(args, keys)?;
    if principal.is_session {
        principal
            .context
            .set("aws:TokenIssueTime", dynamodb::time::utc(now_millis));
    }
    let need = permission::sample(&args.action, &args.table, args.key.as_deref());
    let need = need.map_err(Failure::usage)?;
    let circumstances = Circumstances {
        source: args.source_ip,
        is_secure: true,
        now_millis,
    };
    let decision = Judge::new(key, &principal, circumstances).decide(&need, None);
    let (allowed, statement, explanation) = match decision {
        _ if key.has_expired(now_millis / 1000) => {
            (false, None, "denied: the key has expired".to_owned())
        }
        Ok(Allowed::ByRights) => (true, None, "allowed by its `rights`".to_owned()),
        Ok(Allowed::ByStatement(source)) => (
            true,
            Some(source.to_string()),
            format!("allowed by {source}"),
        ),
        Err(denial) => {
            let explanation = match &denial.statement {
                Some(statement) => format!("denied by {statement}"),
                None if key.policies().is_none() => {
                    let right = need.right.name();
                    format!("denied: it lacks the right `{right}` for this table")
                }
                None => format!("denied: {}", denial.message),
            };
            (false, denial.statement, explanation)
        }
    };
    Ok(Verdict {
        allowed,
        principal: principal.arn.clone(),
        action: need.action().to_owned(),
        resource: need.arn(keys.scope()),
        statement,
        explanation,
    })
}

fn caller<'a>(args: &Args, keys: &'a AccessKeys) -> Result<(&'a AccessKey, Principal), Failure> {
    let id = args.id.as_str();
    if let Some(key) = keys.get(id) {
        if !args.tags.is_empty() {
            return Err(Failure::usage(format!(
                "`{id}` is a key, which has only the tags in its file: leave out --tag"
            )));
        }
        return Ok((key, Principal::user(key, keys.scope())));
    }
    let Some(role) = keys.role(id.strip_prefix("role/").unwrap_or(id)) else {
        // It may be ID:SECRET, as in MINIDYNAMO_KEY.
        let id = id.split(':').next().unwrap_or_default();
        return Err(Failure::usage(format!(
            "there is no key or role {id:?}: see `minidynamo key list`"
        )));
    };
    // The caller's tags replace those of the role.
    let mut tags = role.key.tags().clone();
    for (name, value) in super::distinct(&args.tags)? {
        tags.retain(|other, _| other.to_lowercase() != name.to_lowercase());
        tags.insert(name, value);
    }
    let session = Principal::session(&role.name, "check", &tags, &BTreeMap::new(), keys.scope());
    Ok((&role.key, session))
}

#[cfg(test)]
mod tests {
    use dynamodb::access::KeyFiles;

    use super::*;

    const KEYS: &str = r#"
        token_secret = "0123456789abcdef"
        key = [
            { id = "acme", policies = ["own.json"], tags = { tenant = "acme" }, secret = "s" },
            { id = "plain", rights = "read", secret = "s" },
            { id = "old", rights = "read", expires = 2020-01-01T00:00:00Z, secret = "s" },
        ]
        role = [{ name = "tenant", policies = ["own.json"], trust = "trust.json" }]"#;
    const OWN: &str = r#"{"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": "dynamodb:*Item", "Resource": "*", "Condition":
            {"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": "${aws:PrincipalTag/tenant}"}}},
        {"Effect": "Deny", "Action": "dynamodb:DeleteItem", "Resource": "*"}]}"#;
    const TRUST: &str = r#"{"Version": "2012-10-17", "Statement": {"Effect": "Allow",
        "Action": "sts:AssumeRole", "Principal": {"AWS": "arn:aws:iam::000000000000:user/plain"}}}"#;

    #[test]
    fn a_verdict_names_what_decides() {
        let open = |name: &str| Ok(if name == "own.json" { OWN } else { TRUST }.to_owned());
        let keys = AccessKeys::load(&KeyFiles::read(Ok(KEYS.to_owned()), None, open)).unwrap();
        for (id, action, key, expected) in [
            (
                "acme",
                "GetItem",
                "acme",
                "allowed by own.json, statement 1",
            ),
            ("acme", "GetItem", "other", "denied: User: arn:aws:iam::"),
            (
                "acme",
                "DeleteItem",
                "acme",
                "denied by own.json, statement 2",
            ),
            (
                "role/tenant",
                "PutItem",
                "b",
                "allowed by own.json, statement 1",
            ),
            (
                "role/tenant",
                "PutItem",
                "acme",
                "denied: User: arn:aws:sts::",
            ),
            ("plain", "GetItem", "a", "allowed by its `rights`"),
            (
                "plain",
                "PutItem",
                "a",
                "denied: it lacks the right `write`",
            ),
            ("old", "GetItem", "a", "denied: the key has expired"),
        ] {
            let tag = id
                .contains('/')
                .then(|| ("tenant".to_owned(), "b".to_owned()));
            let args = Args {
                id: id.to_owned(),
                action: action.to_owned(),
                table: "orders".to_owned(),
                key: Some(key.to_owned()),
                tags: tag.into_iter().collect(),
                source_ip: None,
            };
            let verdict = judge(&args, &keys, 1_800_000_000_000).unwrap();
            assert!(verdict.explanation.starts_with(expected), "{verdict:?}");
            assert_eq!(verdict.allowed, expected.starts_with("allowed"));
        }
    }
}
