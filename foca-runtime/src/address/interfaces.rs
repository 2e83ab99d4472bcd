//! Selection of a local address by network interface or subnet.

use std::net::IpAddr;

use crate::address::error::{AddressError, InterfaceAddr};

/// A condition that exactly one address of this host must meet.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(super) enum Selector {
    Interface(String),
    Subnet {
        ip: IpAddr,
        prefix: u32,
    },
    /// Any address except loopback, on an interface that is up.
    External,
}

impl Selector {
    /// Returns the matching address in the IP family of `family`. Without one, IPv4 is preferred.
    pub(super) fn select(&self, family: Option<IpAddr>) -> Result<IpAddr, AddressError> {
        self.select_from(list()?, family.map(|ip| ip.is_ipv4()))
    }

    fn select_from(
        &self,
        available: Vec<InterfaceAddr>,
        is_ipv4: Option<bool>,
    ) -> Result<IpAddr, AddressError> {
        let mut matching = available.clone();
        matching.retain(|addr| self.matches(addr));
        let has_ipv4 = matching.iter().any(|addr| addr.ip.is_ipv4());
        matching.retain(|addr| addr.ip.is_ipv4() == is_ipv4.unwrap_or(has_ipv4));
        match matching.first() {
            // Several interfaces can share one address.
            Some(first) if matching.iter().all(|addr| addr.ip == first.ip) => Ok(first.ip),
            Some(_) => Err(AddressError::Ambiguous(matching)),
            None => Err(AddressError::NoMatch {
                wanted: self.describe(is_ipv4),
                available,
            }),
        }
    }

    fn matches(&self, addr: &InterfaceAddr) -> bool {
        match self {
            Self::Interface(name) => addr.interface == *name,
            Self::Subnet { ip, prefix } => {
                let common_prefix = match (ip, addr.ip) {
                    (IpAddr::V4(a), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
                    (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
                    _ => return false,
                };
                common_prefix >= *prefix && addr.ip.is_loopback() == ip.is_loopback()
            }
            Self::External => addr.is_up && !addr.ip.is_loopback(),
        }
    }

    fn describe(&self, is_ipv4: Option<bool>) -> String {
        let address = match is_ipv4 {
            Some(true) => "IPv4 address",
            Some(false) => "IPv6 address",
            None => "address",
        };
        match self {
            Self::Interface(name) => format!("{address} on an interface named {name:?}"),
            Self::Subnet { ip, prefix } => format!("{address} in {ip}/{prefix}"),
            Self::External => format!("{address} that other hosts can reach"),
        }
    }
}

/// Returns the addresses of this host, except link-local ones.
pub(super) fn list() -> Result<Vec<InterfaceAddr>, AddressError> {
    let interfaces = if_addrs::get_if_addrs().map_err(AddressError::Interfaces)?;
    let addrs = interfaces
        .into_iter()
        .filter(|interface| !interface.is_link_local())
        .map(|interface| InterfaceAddr {
            ip: interface.ip(),
            is_up: interface.is_oper_up(),
            interface: interface.name,
        });
    Ok(addrs.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn select(selector: &Selector, is_ipv4: Option<bool>) -> String {
        let host = [
            ("lo", "127.0.0.1"),
            ("lo", "::1"),
            ("eth0", "fd00::5"),
            ("eth0", "10.0.0.5"),
            ("eth1", "10.128.0.5"),
            ("eth2", "fd01::5"),
        ];
        let host = host.map(|(interface, ip)| InterfaceAddr {
            ip: ip.parse().expect(ip),
            interface: interface.to_owned(),
            is_up: interface != "eth1",
        });
        match selector.select_from(host.to_vec(), is_ipv4) {
            Ok(ip) => ip.to_string(),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn exactly_one_address_must_match() {
        let interface = |name: &str| Selector::Interface(name.to_owned());
        let subnet = |ip: &str, prefix| Selector::Subnet {
            ip: ip.parse().expect(ip),
            prefix,
        };
        let both = "ambiguous between 10.0.0.5 (eth0), 10.128.0.5 (eth1)";
        for (selector, is_ipv4, expected) in [
            (interface("eth0"), None, "10.0.0.5"),
            (interface("eth0"), Some(false), "fd00::5"),
            (interface("eth2"), None, "fd01::5"),
            (subnet("10.0.0.0", 9), Some(true), "10.0.0.5"),
            (subnet("10.128.0.5", 32), Some(true), "10.128.0.5"),
            (subnet("127.0.0.0", 8), Some(true), "127.0.0.1"),
            (subnet("fd01::", 16), Some(false), "fd01::5"),
            (Selector::External, Some(true), "10.0.0.5"),
        ] {
            assert_eq!(select(&selector, is_ipv4), expected, "{selector:?}");
        }
        for (selector, is_ipv4, expected) in [
            (subnet("10.0.0.0", 8), Some(true), both),
            (subnet("0.0.0.0", 0), Some(true), both),
            (Selector::External, Some(false), "fd00::5 (eth0), fd01::5"),
            (interface("eth2"), Some(true), "no IPv4 address on"),
            (interface("eth"), None, "\"eth\", only 127.0.0.1 (lo), "),
        ] {
            let error = select(&selector, is_ipv4);
            assert!(error.contains(expected), "{error}");
        }
    }
}
