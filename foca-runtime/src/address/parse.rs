//! Parsing of bind and advertised addresses.

use std::net::{IpAddr, SocketAddr};

use crate::address::error::AddressError;
use crate::address::interfaces::Selector;
use crate::join::seed::{PORT_DEFAULT, is_numeric, parse_ip};

/// The configured advertised address.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(super) enum Advertise {
    /// An explicit address, in which port 0 stands for the bound port.
    Addr(SocketAddr),
    Local(Selector),
}

pub(super) fn bind(text: &str) -> Result<SocketAddr, AddressError> {
    let form = "expected IP:PORT or IP, such as 127.0.0.1:8000, [::1]:8000 or 0.0.0.0";
    socket_addr(text, PORT_DEFAULT).ok_or_else(|| invalid(text, form))
}

pub(super) fn advertise(text: &str) -> Result<Advertise, AddressError> {
    if let Some(addr) = socket_addr(text, 0) {
        return Ok(Advertise::Addr(addr));
    }
    if let Some((ip, prefix)) = text.split_once('/')
        && let Some(ip) = parse_ip(ip)
    {
        let bits = match ip {
            IpAddr::V4(_) => 32,
            IpAddr::V6(_) => 128,
        };
        let Some(prefix) = prefix.parse().ok().filter(|prefix| *prefix <= bits) else {
            let problem = format!("the prefix length must be a number up to {bits}");
            return Err(AddressError::invalid(text, problem));
        };
        return Ok(Advertise::Local(Selector::Subnet { ip, prefix }));
    }
    if is_numeric(text) || text.contains(|char: char| char.is_control() || ":/[]".contains(char)) {
        let form =
            "expected IP:PORT, IP, an interface such as eth0, or a subnet such as 10.0.0.0/8";
        return Err(invalid(text, form));
    }
    Ok(Advertise::Local(Selector::Interface(text.to_owned())))
}

fn socket_addr(text: &str, default_port: u16) -> Option<SocketAddr> {
    let without_port = || parse_ip(text).map(|ip| SocketAddr::new(ip, default_port));
    text.parse().ok().or_else(without_port)
}

/// Returns the error for an address that does not parse. It reports an invalid port if the rest is
/// valid, and otherwise describes the expected `form`.
fn invalid(text: &str, form: &str) -> AddressError {
    let with_valid_port = text.rsplit_once(':').map(|(ip, _)| format!("{ip}:0"));
    if with_valid_port.is_some_and(|addr| addr.parse::<SocketAddr>().is_ok()) {
        AddressError::invalid(text, "the port must be a number up to 65535")
    } else {
        AddressError::invalid(text, form)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_addresses_are_not_taken_for_interfaces() {
        for (text, problem) in [
            ("", "expected"),
            ("7946", "expected"),
            ("10.0.0.256", "expected"),
            ("10.0.0/8", "expected"),
            ("host:7946", "expected"),
            ("[10.0.0.1]", "expected"),
            ("eth\n0", "expected"),
            ("10.0.0.1:", "up to 65535"),
            ("[::1]:80100", "up to 65535"),
            ("10.0.0.0/33", "up to 32"),
            ("fd00::/", "up to 128"),
        ] {
            let error = advertise(text).expect_err(text).to_string();
            assert!(error.contains(problem), "{error}");
            assert!(bind(text).is_err(), "{text}");
        }
        for name in ["eth0.100", "Ethernet 2"] {
            let expected = Advertise::Local(Selector::Interface(name.to_owned()));
            assert_eq!(advertise(name).expect(name), expected);
        }
    }
}
