//! Parses addresses to listen on: `127.0.0.1:7400`, `localhost:7400`, `[::1]:7400`.

use std::net::{SocketAddr, ToSocketAddrs};

use serde::{Deserialize, Deserializer, de::Error};

/// Parses an address. Host names are resolved, preferably to an IPv4 address.
pub fn parse(text: &str) -> Result<SocketAddr, String> {
    if let Ok(address) = text.parse() {
        return Ok(address);
    }
    if let Ok(port) = text.trim_start_matches(':').parse::<u16>() {
        return Err(format!(
            "`{text}` has no host: expected HOST:PORT, so write 127.0.0.1:{port} for this machine"
        ));
    }
    let is_port = |(host, port): (&str, &str)| !host.is_empty() && port.parse::<u16>().is_ok();
    if !text.rsplit_once(':').is_some_and(is_port) || text.contains("//") {
        return Err(format!(
            "`{text}` is not an address to listen on: expected HOST:PORT, for example \
             127.0.0.1:7400"
        ));
    }
    let found = text
        .to_socket_addrs()
        .map_err(|error| format!("the address of `{text}` can't be found: {error}"))?;
    let found: Vec<_> = found.collect();
    let first = found.iter().find(|address| address.is_ipv4());
    first
        .or_else(|| found.first())
        .copied()
        .ok_or_else(|| format!("`{text}` has no address"))
}

/// Parses an address in a configuration file.
pub fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<SocketAddr>, D::Error> {
    let text = String::deserialize(deserializer)?;
    parse(&text).map(Some).map_err(D::Error::custom)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stands_for_its_address() {
        assert_eq!(
            parse("localhost:7400"),
            Ok("127.0.0.1:7400".parse().unwrap())
        );
        assert_eq!(parse("[::1]:0"), Ok("[::1]:0".parse().unwrap()));
        for text in ["here", "127.0.0.1", ":7400", "http://localhost:7400", "a:b"] {
            assert!(parse(text).unwrap_err().contains("HOST:PORT"), "{text}");
        }
        assert!(parse("no.such.name.invalid:1").is_err());
    }
}
