//! Parses and checks single fields of the file of access keys. No error shows a field's value.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::CollectTree as _;
use serde::{Deserialize, Deserializer, de};
use toml::Value;
use toml::value::{Datetime, Offset};

use crate::sts::is_tag_character;

/// Whoever has a temporary key can test guesses of the secret that sealed it.
const MIN_TOKEN_SECRET_BYTES: usize = 16;
const MAX_ROLE_NAME_BYTES: usize = 64;
const MAX_TAGS: usize = 50;
const MAX_TAG_NAME_CHARS: usize = 128;
const MAX_TAG_VALUE_CHARS: usize = 256;

fn checked<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
    is_valid: impl FnOnce(&T) -> bool,
    rule: &str,
) -> Result<T, D::Error> {
    // Serde's own error for a wrong type would show the value.
    let value = T::deserialize(deserializer).ok().filter(is_valid);
    value.ok_or_else(|| de::Error::custom(rule))
}

fn is_name(text: &str, signs: &[u8]) -> bool {
    let is_allowed = |b: u8| b.is_ascii_alphanumeric() || signs.contains(&b);
    !text.is_empty() && text.bytes().all(is_allowed)
}

fn is_line(text: &str) -> bool {
    !text.is_empty() && !text.contains(char::is_control)
}

pub(super) fn id<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    // Signatures separate the id from what follows by `/`, `,` or a blank.
    let rule = "`id` must consist of letters, digits, `-`, `_` and `.`";
    checked(deserializer, |id: &String| is_name(id, b"-_."), rule)
}

pub(super) fn role_name<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let rule = "`name` must consist of at most 64 letters, digits and signs of `+=,.@_-`";
    let is_valid = |name: &String| name.len() <= MAX_ROLE_NAME_BYTES && is_name(name, b"+=,.@_-");
    checked(deserializer, is_valid, rule)
}

pub(super) fn secret<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let rule = "`secret` must be a text in quotes that is not empty";
    checked(deserializer, |secret: &String| !secret.is_empty(), rule)
}

pub(super) fn token_secrets<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<String>, D::Error> {
    let values = match Value::deserialize(deserializer) {
        Ok(Value::Array(values)) => values,
        other => other.into_iter().collect(),
    };
    let secret = |value: Value| match value {
        Value::String(secret) if secret.len() >= MIN_TOKEN_SECRET_BYTES => Some(secret),
        _ => None,
    };
    let secrets: Option<Vec<_>> = values.into_iter().map(secret).collect();
    secrets.filter(|it| !it.is_empty()).ok_or_else(|| {
        de::Error::custom(format!(
            "`token_secret` must be a random text of at least {MIN_TOKEN_SECRET_BYTES} characters \
             in quotes, or a list of such texts"
        ))
    })
}

pub(super) fn account<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<String>, D::Error> {
    let is_valid = |it: &String| it.len() == 12 && it.bytes().all(|b| b.is_ascii_digit());
    checked(
        deserializer,
        is_valid,
        "`account` must be 12 digits in quotes",
    )
    .map(Some)
}

pub(super) fn region<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<String>, D::Error> {
    let rule = "`region` must consist of letters, digits and `-`, such as \"eu-west-1\"";
    checked(deserializer, |it: &String| is_name(it, b"-"), rule).map(Some)
}

pub(super) fn policies<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Vec<String>>, D::Error> {
    let rule = "`policies` must be a list of paths, such as [\"shop.json\"]";
    let is_valid = |paths: &Vec<String>| paths.iter().all(|it| is_path(it));
    checked(deserializer, is_valid, rule).map(Some)
}

pub(super) fn trust<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let rule = "`trust` must be the path of a trust policy, such as \"trust.json\"";
    checked(deserializer, |it: &String| is_path(it), rule)
}

pub(super) fn include<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<String>, D::Error> {
    let rule = "`include` must be the path of one file, such as \"roles.toml\"";
    checked(deserializer, |it: &String| is_path(it), rule).map(Some)
}

/// A policy itself is no path.
fn is_path(text: &str) -> bool {
    is_line(text) && !text.starts_with('{')
}

pub(super) fn tags<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, String>, D::Error> {
    let rule = "`tags` must be like { tenant = \"acme\" }: at most 50 names of up to 128 characters \
                that differ in more than case, with texts of up to 256";
    let fits =
        |text: &str, limit| text.chars().count() <= limit && !text.contains(char::is_control);
    let is_valid = |tags: &BTreeMap<String, String>| {
        // Policies ignore the case of a tag's name.
        let names: BTreeSet<_> = tags.keys().map(|name| name.to_lowercase()).collect_tree();
        names.len() == tags.len()
            && tags.len() <= MAX_TAGS
            && tags.iter().all(|(name, value)| {
                !name.is_empty()
                    && fits(name, MAX_TAG_NAME_CHARS)
                    && fits(value, MAX_TAG_VALUE_CHARS)
            })
    };
    checked(deserializer, is_valid, rule)
}

/// With a name that no session can have, all tenants would share one rate.
pub(super) fn tenant_tag<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<String>, D::Error> {
    let rule = "`tenant_tag` must be only the name of a session tag, such as \"tenant\"";
    let is_valid = |name: &String| {
        (1..=MAX_TAG_NAME_CHARS).contains(&name.chars().count())
            && name.chars().all(is_tag_character)
            && !name.to_lowercase().starts_with("aws:")
    };
    checked(deserializer, is_valid, rule).map(Some)
}

pub(super) fn expires<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    let time = match Value::deserialize(deserializer) {
        Ok(Value::Datetime(time)) => Some(time),
        Ok(Value::String(text)) => text.parse().ok(),
        _ => None,
    };
    let rule = "`expires` must be a time with its zone, such as 2027-06-30T00:00:00Z";
    let seconds = time.and_then(seconds);
    seconds.map(Some).ok_or_else(|| de::Error::custom(rule))
}

/// Seconds since the Unix epoch, or 0 for earlier times.
fn seconds(moment: Datetime) -> Option<u64> {
    let (date, time) = (moment.date?, moment.time?);
    let offset = match moment.offset? {
        Offset::Z => 0,
        Offset::Custom { minutes } => i64::from(minutes),
    };
    let date =
        chrono::NaiveDate::from_ymd_opt(date.year.into(), date.month.into(), date.day.into())?;
    let days = i64::from(date.to_epoch_days());
    let minutes = (days * 24 + i64::from(time.hour)) * 60 + i64::from(time.minute) - offset;
    let seconds = minutes * 60 + i64::from(time.second.unwrap_or(0));
    Some(u64::try_from(seconds).unwrap_or(0))
}

pub(super) fn issuer_url<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let rule = "`url` must be an address with https:// and without a user or a query";
    let is_valid = |url: &String| is_safe_url(url) && !url.contains(['?', '#']);
    checked(deserializer, is_valid, rule)
}

pub(super) fn issuer_keys<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<String>, D::Error> {
    let rule = "`keys` must be the path of a file, or an address with https:// and without a user";
    let is_valid = |it: &String| {
        if is_url(it) {
            is_safe_url(it)
        } else {
            is_path(it)
        }
    };
    checked(deserializer, is_valid, rule).map(Some)
}

pub(super) fn is_url(text: &str) -> bool {
    text.contains("://")
}

/// Whoever can change an issuer's keys on their way can forge tokens. So only this machine may
/// send them without TLS.
pub(crate) fn is_safe_url(text: &str) -> bool {
    let Ok(url) = text.parse::<http::Uri>() else {
        return false;
    };
    let Some(authority) = url.authority().filter(|it| !it.as_str().contains('@')) else {
        return false;
    };
    let host = authority.host().trim_matches(['[', ']']);
    let is_local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    !host.is_empty() && (text.starts_with("https://") || text.starts_with("http://") && is_local)
}

pub(super) fn audiences<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<String>, D::Error> {
    let rule = "`audiences` must be a list of at least one text, such as [\"minidynamo\"]";
    let is_valid = |all: &Vec<String>| !all.is_empty() && all.iter().all(|it| is_line(it));
    checked(deserializer, is_valid, rule)
}
