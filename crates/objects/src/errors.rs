//! Turns the errors of `object_store` into one line for operators.
//!
//! Of a server's answer only the status and the error code are shown, and the message of a few
//! codes. The rest can repeat keys and signatures.

use std::error::Error;
use std::io::{self, ErrorKind};
use std::iter::successors;

use backup::Refusal;
use object_store::client::HttpError;

use crate::container::NoKeys;

pub(crate) type Outcome<T> = Result<T, Box<dyn Error + Send + Sync>>;
type Cause = dyn Error + 'static;

/// `object_store` gives a server's answer only as text: this, the status, and the body.
const BEFORE_STATUS: &str = "status code: ";
const MAX_CHARACTERS: usize = 300;
/// Only the requests for the keys of a machine's role have these paths.
const METADATA_PATHS: [&str; 2] = ["/latest/api/token ", "/latest/meta-data/iam/"];

const NO_BUCKET: &str = "has no such bucket";
const BAD_KEYS: &str = "refuses our keys";
const BAD_USER: &str = "refuses our user";
const BAD_FILE: &str = "has a file that can't be read";

/// The kind of a result of [`explain`], if waiting does not help.
pub(crate) fn refusal(explanation: &str) -> Option<Refusal> {
    let kinds = [
        (NO_BUCKET, Refusal::NoSuchBucket),
        (BAD_KEYS, Refusal::AccessDenied),
        (BAD_USER, Refusal::AccessDenied),
        (BAD_FILE, Refusal::InvalidFile),
    ];
    let found = kinds.iter().find(|it| explanation.starts_with(it.0));
    found.map(|it| it.1)
}

/// What has happened, as the rest of a sentence that begins with the store's name.
pub(crate) fn explain(error: &Cause) -> String {
    let text = error.to_string();
    if let Some(name) = find::<object_store::path::Error>(error) {
        return format!("{BAD_FILE}: {}", one_line(&name.to_string()));
    }
    if let Some(why) = find::<NoKeys>(error) {
        return format!("needs keys, and the container gives none: {why}");
    }
    if METADATA_PATHS.iter().any(|path| text.contains(path)) {
        return "needs keys, and this machine gives none: set AWS_ACCESS_KEY_ID and \
                AWS_SECRET_ACCESS_KEY, or give the machine a role"
            .to_owned();
    }
    if let Some(http) = find::<HttpError>(error) {
        let cause = root_cause(http);
        if cause.contains("UnknownIssuer") {
            return format!("can't be reached: {cause}: set AWS_CA_BUNDLE to the file of its CA");
        }
        return format!("can't be reached: {cause}");
    }
    if let Some((_, answer)) = text.split_once(BEFORE_STATUS) {
        return explain_answer(answer);
    }
    if text.contains("redirect without LOCATION") {
        return "is in another region: set AWS_REGION".to_owned();
    }
    let cause = root_cause(error);
    match io_kind(error) {
        Some(ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => format!("is full: {cause}"),
        Some(ErrorKind::TimedOut) => format!("is too slow: {cause}"),
        Some(ErrorKind::PermissionDenied) => format!("{BAD_USER}: {cause}"),
        Some(ErrorKind::InvalidFilename) => format!("{BAD_FILE}: {cause}"),
        _ => format!("can't be used: {cause}"),
    }
}

/// Why a machine's role gave no keys.
pub(crate) fn explain_role(error: &Cause) -> String {
    if let Some(why) = find::<NoKeys>(error) {
        return why.to_string();
    }
    let text = error.to_string();
    if let Some((_, answer)) = text.split_once(BEFORE_STATUS) {
        let status = answer.get(..3).unwrap_or_default();
        return one_line(format!("HTTP {status} {}", code(answer)).trim_end());
    }
    let cause = root_cause(error);
    // A parser's error can quote the keys, and a URL can hold the token of a web identity.
    let is_safe = find::<HttpError>(error).is_some() && !cause.contains(['"', '?']);
    if is_safe || cause.starts_with("Failed to read") {
        return cause;
    }
    "no valid answer".to_owned()
}

fn explain_answer(text: &str) -> String {
    let (status, code) = (text.get(..3).unwrap_or_default(), code(text));
    let message = one_line(element(text, "Message"));
    let answer = one_line(format!("HTTP {status} {code}").trim_end());
    match (status, code) {
        (_, "NoSuchBucket") => format!("{NO_BUCKET}: create it, or correct its name"),
        (_, "RequestTimeTooSkewed") => format!("refuses our time ({answer}): check the clocks"),
        (_, "AuthorizationHeaderMalformed" | "PermanentRedirect") => {
            format!("refuses our region ({answer}): check AWS_REGION")
        }
        _ if status == "507" || code.contains("Quota") || code.contains("StorageFull") => {
            format!("is full ({answer})")
        }
        // A role gets new keys by itself.
        (_, "ExpiredToken") => format!("calls our keys expired ({answer}): renew them"),
        ("401" | "403", _) | (_, "InvalidToken") => format!(
            "{BAD_KEYS} ({answer}): check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and their \
             rights"
        ),
        ("429" | "503", _) => format!("is overloaded or unavailable ({answer})"),
        (_, "") => format!("does not answer like S3 ({answer}): check AWS_ENDPOINT_URL"),
        (_, "InvalidRequest" | "NotImplemented") if !message.is_empty() => {
            format!("has failed ({answer}): {message}")
        }
        _ => format!("has failed ({answer})"),
    }
}

/// The error code in a server's answer, or nothing.
fn code(answer: &str) -> &str {
    // Garage reports a full bucket as `AccessDenied`.
    if answer.contains("quota is reached") {
        return "QuotaExceeded";
    }
    element(answer, "Code")
}

fn element<'a>(answer: &'a str, name: &str) -> &'a str {
    let rest = answer.split_once(&format!("<{name}>"));
    let found = rest.and_then(|(_, rest)| rest.split_once("</"));
    found.map_or("", |(content, _)| content)
}

/// Whether a server may lack the operation, or want it in another form.
pub(crate) fn is_not_understood(error: &Cause) -> bool {
    let text = error.to_string();
    let status = text.split_once(BEFORE_STATUS).and_then(|it| it.1.get(..3));
    matches!(status, Some("400" | "405" | "501"))
}

pub(crate) fn demands_checksum(error: &Cause) -> bool {
    let message = element(&error.to_string(), "Message").to_ascii_lowercase();
    is_not_understood(error) && (message.contains("content-md5") || message.contains("checksum"))
}

/// Whether just this file is missing. A missing bucket or a wrong server also gives status 404.
pub(crate) fn is_missing_file(error: &object_store::Error) -> bool {
    let text = error.to_string();
    match (error, text.split_once(BEFORE_STATUS)) {
        (_, Some((_, answer))) => code(answer) == "NoSuchKey",
        (object_store::Error::NotFound { .. }, None) => true,
        // One file of a bulk delete.
        _ => text.ends_with("(code: NoSuchKey)"),
    }
}

pub(crate) fn is_unreachable(error: &Cause) -> bool {
    find::<HttpError>(error).is_some()
}

fn io_kind(error: &Cause) -> Option<ErrorKind> {
    find::<io::Error>(error).map(io::Error::kind)
}

pub(crate) fn root_cause(error: &Cause) -> String {
    one_line(&causes(error).last().unwrap_or(error).to_string())
}

fn causes(error: &Cause) -> impl Iterator<Item = &Cause> {
    successors(Some(error), |&error| error.source())
}

fn find<T: Error + 'static>(error: &Cause) -> Option<&T> {
    causes(error).find_map(|cause| cause.downcast_ref())
}

fn one_line(text: &str) -> String {
    let printable = |c: char| if c.is_control() { ' ' } else { c };
    text.chars().take(MAX_CHARACTERS).map(printable).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_explained_without_its_body() {
        for (status, code, said) in [
            (403, "SignatureDoesNotMatch", "refuses our keys"),
            (403, "RequestTimeTooSkewed", "refuses our time"),
            (400, "AuthorizationHeaderMalformed", "refuses our region"),
            (507, "XMinioStorageFull", "is full"),
            (503, "SlowDown", "is overloaded"),
            (404, "", "does not answer like S3"),
            (500, "Two\nLines", "has failed (HTTP 500 Two Lines)"),
        ] {
            let answer = format!("{BEFORE_STATUS}{status}: <Code>{code}</Code><Key>secret</Key>");
            let line = explain(&io::Error::other(answer));
            assert!(line.starts_with(said) && !line.contains("secret"), "{line}");
        }
    }

    #[test]
    fn the_cause_is_named_and_only_lasting_ones_are_refusals() {
        let locked = "400 <Code>InvalidRequest</Code><Message>it is locked</Message>";
        for (path, answer, said, kind) in [
            ("/latest/api/token", "403", "give the machine a role", None),
            ("/latest/meta-data/iam/x/", "404", "needs keys", None),
            ("/b", locked, "it is locked", None),
            ("/b", "400 <Code>ExpiredToken</Code>", "expired", None),
            ("/b", "403", "rights", Some(Refusal::AccessDenied)),
        ] {
            let text = format!("GET {path} in 1ms - {BEFORE_STATUS}{answer}");
            let line = explain(&io::Error::other(text));
            assert!(line.contains(said) && refusal(&line) == kind, "{line}");
        }
    }

    #[test]
    fn a_full_disk_is_called_full() {
        let error = io::Error::from(ErrorKind::StorageFull);
        assert!(explain(&error).starts_with("is full"));
    }
}
