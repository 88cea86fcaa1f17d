//! Turns the errors of `object_store` into one line for operators.
//!
//! Of a server's answer only the status and the error code are shown. The rest can repeat keys and
//! signatures.

use std::error::Error;
use std::io::{self, ErrorKind};
use std::iter::successors;

use object_store::client::HttpError;

type Cause = dyn Error + 'static;

/// `object_store` gives a server's answer only as text: this, the status, and the body.
const BEFORE_STATUS: &str = "status code: ";
const MAX_CHARACTERS: usize = 300;

/// What has happened, as the rest of a sentence that begins with the store's name.
pub(crate) fn explain(error: &Cause) -> String {
    let text = error.to_string();
    if let Some(http) = find::<HttpError>(error) {
        return format!("can't be reached: {}", root_cause(http));
    }
    if let Some((_, answer)) = text.split_once(BEFORE_STATUS) {
        return explain_answer(answer.get(..3).unwrap_or_default(), code(answer));
    }
    if text.contains("redirect without LOCATION") {
        return "is in another region: set AWS_REGION".to_owned();
    }
    let cause = root_cause(error);
    match io_kind(error) {
        Some(ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => format!("is full: {cause}"),
        Some(ErrorKind::TimedOut) => format!("is too slow: {cause}"),
        _ => format!("can't be used: {cause}"),
    }
}

fn explain_answer(status: &str, code: &str) -> String {
    let answer = one_line(format!("HTTP {status} {code}").trim_end());
    match (status, code) {
        (_, "NoSuchBucket") => "has no such bucket: create it, or correct its name".to_owned(),
        (_, "RequestTimeTooSkewed") => format!("refuses our time ({answer}): check the clocks"),
        (_, "AuthorizationHeaderMalformed" | "PermanentRedirect") => {
            format!("refuses our region ({answer}): check AWS_REGION")
        }
        _ if status == "507" || code.contains("Quota") || code.contains("StorageFull") => {
            format!("is full ({answer})")
        }
        ("401" | "403", _) | (_, "ExpiredToken" | "InvalidToken") => format!(
            "refuses our keys ({answer}): check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and their \
             rights"
        ),
        ("429" | "503", _) => format!("is overloaded or unavailable ({answer})"),
        (_, "") => format!("does not answer like S3 ({answer}): check AWS_ENDPOINT_URL"),
        _ => format!("has failed ({answer})"),
    }
}

/// The error code in a server's answer, or nothing.
fn code(answer: &str) -> &str {
    // Garage reports a full bucket as `AccessDenied`.
    if answer.contains("quota is reached") {
        return "QuotaExceeded";
    }
    let rest = answer.split_once("<Code>").map(|(_, rest)| rest);
    let code = rest.and_then(|rest| rest.split_once("</Code>"));
    code.map_or("", |(code, _)| code)
}

/// Whether just this file is missing. A missing bucket or a wrong server also gives status 404.
pub(crate) fn is_missing_file(error: &object_store::Error) -> bool {
    let text = error.to_string();
    match (error, text.split_once(BEFORE_STATUS)) {
        (_, Some((_, answer))) => code(answer) == "NoSuchKey",
        (object_store::Error::NotFound { .. }, None) => true,
        // The second is one file of a bulk delete.
        _ => {
            io_kind(error) == Some(ErrorKind::NotADirectory) || text.ends_with("(code: NoSuchKey)")
        }
    }
}

pub(crate) fn is_unreachable(error: &Cause) -> bool {
    find::<HttpError>(error).is_some()
}

pub(crate) fn io_kind(error: &Cause) -> Option<ErrorKind> {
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
    fn a_full_disk_is_called_full() {
        let error = object_store::Error::Generic {
            store: "LocalFileSystem",
            source: io::Error::from(ErrorKind::StorageFull).into(),
        };
        assert!(explain(&error).starts_with("is full"));
    }
}
