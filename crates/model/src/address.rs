//! Checks for the addresses that a process advertises to others.

use std::net::{IpAddr, Ipv6Addr};

/// An address by which other processes could not reach this one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidAddress {
    /// A URL, a missing port, or a character that is not allowed in a host name.
    #[error("`{0}` can't be advertised: expected HOST:PORT, for example db1.example.com:7400")]
    Malformed(String),
    /// A wildcard, multicast or broadcast address, which does not identify one machine.
    #[error(
        "`{0}` can't be advertised, because it is not the address of one machine: expected HOST:PORT, for example \
         db1.example.com:7400"
    )]
    NotOne(String),
}

/// Checks an address of the form `host:port`. IPv6 addresses must be in brackets. Does not resolve
/// the name.
pub fn check_advertised(address: &str) -> Result<(), InvalidAddress> {
    let malformed = || InvalidAddress::Malformed(address.to_owned());
    let (host, port) = address.rsplit_once(':').ok_or_else(malformed)?;
    if !port.parse::<u16>().is_ok_and(|port| port != 0) || port.starts_with('+') {
        return Err(malformed());
    }
    let ip: IpAddr = match host.strip_prefix('[').and_then(|h| h.strip_suffix(']')) {
        Some(ip) => ip.parse::<Ipv6Addr>().map_err(|_| malformed())?.into(),
        None if is_name(host) => match host.parse() {
            Ok(ip) => ip,
            Err(_) => return Ok(()),
        },
        None => return Err(malformed()),
    };
    let broadcast = matches!(ip, IpAddr::V4(ip) if ip.is_broadcast());
    if ip.to_canonical().is_unspecified() || ip.is_multicast() || broadcast {
        return Err(InvalidAddress::NotOne(address.to_owned()));
    }
    Ok(())
}

/// Whether this can be a host name or an IPv4 address. A text of digits alone is refused: resolvers
/// read it as an IPv4 address in an old notation.
fn is_name(host: &str) -> bool {
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_');
    let digits = host.chars().all(|c| c.is_ascii_digit());
    !digits && host.len() <= 253 && !host.starts_with(['-', '.']) && host.chars().all(allowed)
}

/// Whether only its own machine reaches an address of the form `host:port`.
pub fn is_loopback(advertised: &str) -> bool {
    let host = advertised
        .rsplit_once(':')
        .map_or(advertised, |(host, _)| host);
    let ip = host.trim_matches(['[', ']']).parse::<std::net::IpAddr>();
    host == "localhost" || ip.is_ok_and(|ip| ip.to_canonical().is_loopback())
}

/// An address without its port, if it has one, and without the brackets of IPv6.
pub fn host_of(address: &str) -> &str {
    match address.strip_prefix('[') {
        Some(inner) => inner.split(']').next().unwrap_or(inner),
        None => address
            .split_once(':')
            .filter(|it| !it.1.contains(':'))
            .map_or(address, |it| it.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_of_one_machine_can_be_advertised() {
        for address in [
            "db1:7400",
            "db_1.example.com.:7400",
            "10.0.0.1:1",
            "[::1]:65535",
            "127.0.0.1:7500",
        ] {
            assert_eq!(check_advertised(address), Ok(()), "{address}");
        }
        for address in [
            "",
            "db1",
            "db1:",
            ":7400",
            "db1:0",
            "db1:+1",
            "db1:x",
            "db1:70000",
            "db 1:1",
            "http://db1:7400",
            "db1:7400/",
            "::1:7400",
            "[db1]:7400",
            "0:7400",
            "a,b:1",
        ] {
            let malformed = InvalidAddress::Malformed(address.to_owned());
            assert_eq!(check_advertised(address), Err(malformed));
        }
        for address in [
            "0.0.0.0:7500",
            "[::]:7500",
            "[::ffff:0.0.0.0]:7500",
            "255.255.255.255:1",
            "224.0.0.1:1",
        ] {
            let not_one = InvalidAddress::NotOne(address.to_owned());
            assert_eq!(check_advertised(address), Err(not_one));
        }
    }
}
