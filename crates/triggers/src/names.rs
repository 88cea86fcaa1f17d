//! Names and ARNs of functions, destinations and triggers.

use crate::Error;
use crate::error::excerpt;

/// The tag of a trigger with the whole id of a function whose [name](function_name) is shortened.
pub const FUNCTION_ID_TAG: &str = "minidynamo:function";
const MAX_NAME_BYTES: usize = 64;
/// The limit of a logical id in a template.
const MAX_ID_BYTES: usize = 255;

fn is_word(text: &str, max_bytes: usize) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    (1..=max_bytes).contains(&text.len()) && text.bytes().all(is_allowed)
}

/// Whether Lambda allows this name.
fn is_function_name(name: &str) -> bool {
    is_word(name, MAX_NAME_BYTES)
}

/// The name that triggers have for a function with this name or logical id. An id that is too long
/// for Lambda keeps its start, and gets a checksum. An id with a name is safe in a URL's path.
pub fn function_name(id: &str) -> Option<String> {
    if is_function_name(id) {
        return Some(id.to_owned());
    }
    let start = id.get(..MAX_NAME_BYTES - 9)?;
    is_word(id, MAX_ID_BYTES).then(|| format!("{start}-{:08x}", crc32fast::hash(id.as_bytes())))
}

/// The function and its version or alias, from a name, an ARN, or the end of an ARN.
pub(crate) fn function(text: &str) -> Option<(&str, Option<&str>)> {
    let parts: Vec<_> = text.splitn(9, ':').collect();
    let end = match &parts[..] {
        ["arn", _, "lambda", _, _, "function", end @ ..] => end,
        [account, "function", end @ ..] if account.parse::<u64>().is_ok() => end,
        all => all,
    };
    let (name, qualifier) = match *end {
        [name] => (name, None),
        [name, it] if it == "$LATEST" || is_word(it, 128) => (name, Some(it)),
        _ => return None,
    };
    is_function_name(name).then_some((name, qualifier))
}

/// Formats random bits as a UUID of version 4.
pub fn uuid(random: u128) -> String {
    let bits = (random & !(0xf000_c000 << 48)) | (0x4000_8000 << 48);
    let mut text = format!("{bits:032x}");
    for at in [20, 16, 12, 8] {
        text.insert(at, '-');
    }
    text
}

/// Whether a trigger could have this UUID. Such a text is safe as the name of a record.
pub(crate) fn is_uuid(text: &str) -> bool {
    is_word(text, 36)
}

/// The UUID in a trigger's ARN.
pub fn uuid_of_arn(arn: &str) -> Option<&str> {
    match arn.splitn(7, ':').collect::<Vec<_>>()[..] {
        ["arn", _, "lambda", _, _, "event-source-mapping", uuid] if is_uuid(uuid) => Some(uuid),
        _ => None,
    }
}

/// Where the reports of dropped batches go.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Destination {
    /// The bucket of this name. It also gets the records.
    Bucket(String),
    /// The function of this name.
    Function(String),
}

impl Destination {
    pub(crate) fn parse(arn: &str) -> Result<Self, Error> {
        let refuse = |what: &str| {
            Error::invalid(format!(
                "The destination {} is {what}: use the ARN of a bucket or of a function",
                excerpt(arn)
            ))
        };
        let found = match arn.splitn(6, ':').collect::<Vec<_>>()[..] {
            _ if arn.len() > 350 || !arn.bytes().all(|it| it.is_ascii_graphic()) => None,
            ["arn", _, "s3", "", "", name] if name.split('.').all(|it| is_word(it, 255)) => {
                Some(Self::Bucket(name.to_owned()))
            }
            ["arn", _, "lambda", ..] => function(arn).map(|it| Self::Function(it.0.to_owned())),
            ["arn", _, "sqs", ..] => return Err(refuse("an SQS queue, which is not supported")),
            ["arn", _, "sns", ..] => return Err(refuse("an SNS topic, which is not supported")),
            _ => None,
        };
        found.ok_or_else(|| refuse("not valid"))
    }
}
