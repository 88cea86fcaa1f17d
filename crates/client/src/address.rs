//! Addresses of routers: `http://host:port`, `https://host:port` or `host:port`.

use std::fmt;

use hyper::Uri;

use crate::Error;

/// A router's address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Address {
    /// Scheme and authority, for requests.
    pub(crate) origin: Uri,
    /// `host:port`, for the socket. An IPv6 host is in brackets.
    pub(crate) authority: String,
    pub(crate) is_tls: bool,
}

impl Address {
    /// `prefers_tls` decides for an address without a scheme.
    pub(crate) fn parse(text: &str, prefers_tls: bool) -> Result<Self, Error> {
        if let Some((_, after)) = text.rsplit_once('@') {
            return Err(Error::InvalidAddress {
                address: format!("…@{after}"),
                why: "expected host:port, without an access key".to_owned(),
            });
        }
        let invalid = |why: &str| Error::InvalidAddress {
            address: text.to_owned(),
            why: why.to_owned(),
        };
        let (scheme, rest) = match text.split_once("://") {
            None if prefers_tls => ("https", text),
            None => ("http", text),
            Some(parts @ ("http" | "https", _)) => parts,
            Some(_) => return Err(invalid("only http:// and https:// are supported")),
        };
        let authority = rest.strip_suffix('/').unwrap_or(rest);
        let origin: Uri = format!("{scheme}://{authority}/")
            .parse()
            .map_err(|_| invalid("expected host:port"))?;
        if origin.path() != "/" || origin.query().is_some() {
            return Err(invalid("expected host:port and nothing after it"));
        }
        match (origin.host(), origin.port_u16()) {
            (Some(host), Some(port)) if !host.is_empty() && port != 0 => Ok(Self {
                authority: authority.to_owned(),
                origin,
                is_tls: scheme == "https",
            }),
            _ => Err(invalid("expected host:port")),
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_tls { "https" } else { "http" };
        write!(f, "{scheme}://{}", self.authority)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_with_and_without_scheme() {
        for text in [
            "127.0.0.1:7400",
            "http://127.0.0.1:7400",
            "http://127.0.0.1:7400/",
        ] {
            let address = Address::parse(text, false).unwrap();
            assert_eq!(address.to_string(), "http://127.0.0.1:7400");
        }
        for (text, prefers_tls, is_tls) in [
            ("a:1", true, true),
            ("https://a:1", false, true),
            ("http://a:1", true, false),
        ] {
            assert_eq!(
                Address::parse(text, prefers_tls).unwrap().is_tls,
                is_tls,
                "{text}"
            );
        }
        let address = Address::parse("[::1]:7400", false).unwrap();
        assert_eq!(address.authority, "[::1]:7400");
    }

    #[test]
    fn what_is_no_address_is_refused_with_the_reason() {
        for (text, why) in [
            ("", "expected host:port"),
            ("localhost", "expected host:port"),
            ("localhost:0", "expected host:port"),
            ("localhost:99999", "expected host:port"),
            ("ftp://localhost:7400", "only http://"),
            ("localhost:7400/x", "nothing after it"),
            ("a b:7400", "expected host:port"),
            ("https://id:SECRET@a:1", "without an access key"),
        ] {
            let error = Address::parse(text, false).unwrap_err().to_string();
            assert!(
                error.contains(why) && !error.contains("SECRET"),
                "{text}: {error}"
            );
        }
    }
}
