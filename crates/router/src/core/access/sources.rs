//! Which requests a server without access keys serves.
//!
//! Any page in a developer's browser could empty such a database. So it checks two headers:
//!
//! | header | must be | stops |
//! |---|---|---|
//! | `Origin`, if present | a page of this machine, or one that was let in | foreign pages |
//! | `Host` | an address or `localhost`, unless any is allowed | pages whose own name points to this machine |
//!
//! Browsers send `Origin` with every POST, so the first rule holds even without the second. They
//! send none with a GET for the page's own name, so a browser that reads triggers needs the second.

use std::net::IpAddr;
use std::str::FromStr;

use http::header::{ACCEPT_LANGUAGE, HOST, ORIGIN};
use http::uri::Authority;
use http::{HeaderMap, HeaderValue, Uri};

/// The requests that are served in addition to those of this machine.
#[derive(Debug, Clone, Default)]
pub struct Sources {
    /// Clients may reach the server under any name.
    pub any_host: bool,
    /// The web pages of other machines that are let in.
    pub pages: Vec<WebPage>,
}

/// Web pages that may call the server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WebPage {
    /// `*`
    Any,
    /// `https://app.example.com`, or without a scheme for both HTTP and HTTPS.
    Origin(Uri),
}

/// What a request says about where it comes from.
#[derive(Clone, Copy)]
pub(crate) struct Source<'a> {
    pub(crate) origin: Option<&'a HeaderValue>,
    pub(crate) host: Option<&'a HeaderValue>,
    /// It may name a host too.
    pub(crate) uri: &'a Uri,
    /// It has the header `Accept-Language`.
    pub(crate) has_language: bool,
}

impl<'a> Source<'a> {
    fn of(headers: &'a HeaderMap, uri: &'a Uri) -> Self {
        Self {
            origin: headers.get(ORIGIN),
            host: headers.get(HOST),
            uri,
            has_language: headers.contains_key(ACCEPT_LANGUAGE),
        }
    }
}

/// Why a request is not served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refusal {
    ForeignPage,
    HostName,
}

impl Refusal {
    /// `is_local`: the server is `minidynamo local`, which has flags of its own.
    pub(crate) fn advice(self, is_local: bool) -> &'static str {
        match (self, is_local) {
            (Self::ForeignPage, true) => {
                "Web pages of other machines are refused. To let one in, start the server with \
                 --cors ORIGIN"
            }
            (Self::ForeignPage, false) => {
                "Web pages of other machines need access keys. Start the server with --access-keys \
                 FILE"
            }
            (Self::HostName, _) => {
                "This server is reached only by its address or as localhost. To allow any host \
                 name, start it with --insecure-listen"
            }
        }
    }
}

impl Sources {
    /// Whether a request with this head is served.
    pub fn admits(&self, headers: &HeaderMap, uri: &Uri) -> bool {
        self.check(Source::of(headers, uri)).is_ok()
    }

    pub(crate) fn check(&self, source: Source<'_>) -> Result<(), Refusal> {
        if let Some(origin) = source.origin
            && !self.pages.contains(&WebPage::Any)
        {
            let origin = origin.to_str().ok().and_then(|it| it.parse::<Uri>().ok());
            if !origin.is_some_and(|origin| self.lets_in(&origin)) {
                return Err(Refusal::ForeignPage);
            }
        }
        if self.any_host {
            return Ok(());
        }
        // HTTP/1.0 clients send none.
        let Source { host, uri, .. } = source;
        let in_header = host.is_none_or(|host| host.to_str().is_ok_and(is_address_or_loopback));
        let in_uri = (uri.authority()).is_none_or(|host| is_address_or_loopback(host.as_str()));
        if in_header && in_uri {
            Ok(())
        } else {
            Err(Refusal::HostName)
        }
    }

    /// The same where a GET returns data. Browsers send `Accept-Language`, and SDKs don't.
    pub(crate) fn check_rest(&self, source: Source<'_>) -> Result<(), Refusal> {
        self.check(source)?;
        let hides_its_page = source.has_language && source.origin.is_none();
        if hides_its_page && Self::default().check(source).is_err() {
            return Err(Refusal::ForeignPage);
        }
        Ok(())
    }

    fn lets_in(&self, origin: &Uri) -> bool {
        let is_it = |page: &WebPage| match page {
            WebPage::Any => true,
            WebPage::Origin(page) => {
                origin.scheme().is_some()
                    && page
                        .scheme()
                        .is_none_or(|scheme| Some(scheme) == origin.scheme())
                    && page.authority() == origin.authority()
            }
        };
        origin.host().is_some_and(is_loopback) || self.pages.iter().any(is_it)
    }
}

impl FromStr for WebPage {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim();
        if text == "*" {
            return Ok(Self::Any);
        }
        let origin = text.trim_end_matches('/').parse::<Uri>().ok();
        let is_origin = |uri: &Uri| {
            uri.host().is_some() && uri.path().len() <= 1 && !text.contains(['*', '?', '#', '@'])
        };
        origin.filter(is_origin).map(Self::Origin).ok_or(
            "expected `*`, or origins without a path, such as https://app.example.com,http://10.0.0.2:3000",
        )
    }
}

/// Whether a request's host, with or without a port, is one that no web page can have as its name.
fn is_address_or_loopback(host: &str) -> bool {
    let Ok(parsed) = host.parse::<Authority>() else {
        return false;
    };
    let host = parsed.host();
    !parsed.as_str().contains('@') && (is_localhost(host) || address(host).is_some())
}

fn address(host: &str) -> Option<IpAddr> {
    host.trim_start_matches('[')
        .trim_end_matches(']')
        .parse()
        .ok()
}

fn is_loopback(host: &str) -> bool {
    is_localhost(host) || address(host).is_some_and(|address| address.is_loopback())
}

/// Whether it is `localhost` or a name below that.
fn is_localhost(host: &str) -> bool {
    let last = host.rsplit_once('.').map_or(host, |(_, last)| last);
    last.eq_ignore_ascii_case("localhost")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(sources: &Sources, host: &str, origin: Option<&str>) -> Result<(), Refusal> {
        let mut headers = HeaderMap::new();
        headers.insert(HOST, host.parse().unwrap());
        headers.extend(origin.map(|origin| (ORIGIN, origin.parse().unwrap())));
        sources.check(Source::of(&headers, &Uri::from_static("/")))
    }

    fn with_pages(list: &str) -> Sources {
        Sources {
            any_host: false,
            pages: list.split(',').map(|page| page.parse().unwrap()).collect(),
        }
    }

    #[test]
    fn only_this_machine_is_loopback() {
        for host in [
            "localhost",
            "LOCALHOST",
            "db.localhost",
            "127.0.0.1",
            "127.1.2.3",
            "[::1]",
        ] {
            assert!(is_loopback(host), "{host}");
        }
        for host in [
            "example.com",
            "10.0.0.1",
            "localhost.example.com",
            "",
            "127.0.0.1.nip.io",
        ] {
            assert!(!is_loopback(host), "{host}");
        }
    }

    #[test]
    fn a_host_that_is_no_address_could_be_a_web_page() {
        for host in ["localhost:8000", "127.0.0.1:8000", "10.0.0.1", "[::1]:8000"] {
            assert!(is_address_or_loopback(host), "{host}");
        }
        for host in [
            "",
            "a b",
            "a{b.example",
            "example.com",
            "example.com@localhost",
        ] {
            assert!(!is_address_or_loopback(host), "{host}");
        }
    }

    #[test]
    fn any_host_lets_in_no_web_page() {
        let mut sources = Sources::default();
        assert_eq!(
            check(&sources, "dynamodb:8000", None),
            Err(Refusal::HostName)
        );
        sources.any_host = true;
        assert_eq!(check(&sources, "dynamodb:8000", None), Ok(()));
        for origin in ["http://dynamodb:8000", "https://example.com", "null"] {
            let checked = check(&sources, "dynamodb:8000", Some(origin));
            assert_eq!(checked, Err(Refusal::ForeignPage), "{origin}");
        }
    }

    #[test]
    fn listed_pages_are_let_in_and_no_others() {
        let sources = with_pages("https://App.example/, b.example:3000");
        for (origin, is_in) in [
            ("https://app.example", true),
            ("http://b.example:3000", true),
            ("https://b.example:3000", true),
            ("http://localhost:5173", true),
            ("http://app.example", false),
            ("https://app.example:8443", false),
            ("https://app.example.evil.example", false),
            ("http://b.example", false),
            ("null", false),
        ] {
            let checked = check(&sources, "localhost", Some(origin));
            assert_eq!(checked.is_ok(), is_in, "{origin}");
            assert_eq!(check(&with_pages("*"), "localhost", Some(origin)), Ok(()));
        }
        for text in ["", "*.example.com", "https://a.example/page", "a b", "/"] {
            assert!(text.parse::<WebPage>().is_err(), "{text}");
        }
    }
}
