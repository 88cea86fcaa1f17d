//! The region in ARNs.
//!
//! All regions see the same tables. But some libraries accept only ARNs with one of AWS's, such as the
//! Kinesis adapter for streams. So a response names the region that its request was signed for.

/// The longest name that is taken for a region, in bytes.
const MAX_BYTES: usize = 64;

/// The name of a region. It is `local` by default.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Region<'a>(&'a str);

impl Default for Region<'_> {
    fn default() -> Self {
        Self("local")
    }
}

impl<'a> Region<'a> {
    /// The default takes the place of a name that would make an ARN or an iterator unreadable.
    pub(crate) fn new(name: &'a str) -> Self {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
        if (1..=MAX_BYTES).contains(&name.len()) && name.bytes().all(is_allowed) {
            Self(name)
        } else {
            Self::default()
        }
    }

    /// The region in a request's credential, `KEY/DAY/REGION/dynamodb/aws4_request`. That is in the
    /// header `Authorization`, or else in what follows the `?`. The signature is not checked.
    pub fn of_request(authorization: Option<&'a str>, query: &'a str) -> Self {
        let name = match authorization {
            Some(header) => in_credential(header, "/dynamodb/aws4_request", "/"),
            None => in_credential(query, "%2Fdynamodb%2Faws4_request", "%2F"),
        };
        Self::new(name.unwrap_or_default())
    }

    /// The region in `arn:aws:dynamodb:REGION:…`.
    pub(crate) fn of_arn(arn: &'a str) -> Self {
        Self::new(arn.split(':').nth(3).unwrap_or_default())
    }

    pub(crate) fn name(self) -> &'a str {
        self.0
    }
}

/// What stands between the last `separator` and `end`, which begins with a separator too.
fn in_credential<'a>(text: &'a str, end: &str, separator: &str) -> Option<&'a str> {
    // Preparing the search for a text takes much longer than trying each place of its first byte.
    let first = *separator.as_bytes().first()?;
    let mut places = memchr::memchr_iter(first, text.as_bytes());
    let before = &text[..places.find(|&at| text[at..].starts_with(end))?];
    memchr::memrchr_iter(first, before.as_bytes())
        .find_map(|at| before[at..].strip_prefix(separator))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_region_is_that_of_the_credential() {
        for (credential, region) in [
            ("k/20260101/eu-west-1/dynamodb/aws4_request", "eu-west-1"),
            ("a/b/20260101/ddblocal/dynamodb/aws4_request", "ddblocal"),
            ("k/20260101/a:b|c/dynamodb/aws4_request", "local"),
            ("k/20260101//dynamodb/aws4_request", "local"),
            ("", "local"),
        ] {
            let query = format!("X-Amz-Credential={}", credential.replace('/', "%2F"));
            assert_eq!(Region::of_request(None, &query).name(), region);
            let header = format!("AWS4-HMAC-SHA256 Credential={credential}, Signature=0");
            assert_eq!(Region::of_request(Some(&header), "").name(), region);
        }
    }
}
