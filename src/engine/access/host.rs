//! The client addresses that an ACL applies to (S-862, S-865).

use core::net::IpAddr;

use super::WILDCARD;

/// An ACL's host, parsed. Addresses are compared as numbers, so that a Deny holds however its address is spelled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Host {
    Any,
    /// The addresses of the same family that differ from this one in at most the last `free_bits`.
    Range {
        address: IpAddr,
        free_bits: u32,
    },
    /// Kafka stores other text too. Names are not resolved, so it matches no client.
    Name,
}

impl Host {
    /// Returns `None` for an empty host or a malformed CIDR range.
    pub(super) fn parse(text: &str) -> Option<Self> {
        if let Some((address, prefix)) = text.split_once('/') {
            let address: IpAddr = address.parse().ok()?;
            let bits: u32 = if address.is_ipv4() { 32 } else { 128 };
            return Some(Self::range(address, bits.checked_sub(prefix.parse().ok()?)?));
        }
        match text {
            "" => None,
            WILDCARD => Some(Self::Any),
            _ => Some(text.parse().map_or(Self::Name, |address| Self::range(address, 0))),
        }
    }

    fn range(address: IpAddr, free_bits: u32) -> Self {
        Self::Range { address: if free_bits <= 32 { address.to_canonical() } else { address }, free_bits }
    }

    /// A listener on `[::]` sees its IPv4 clients as mapped addresses. They count as IPv4.
    pub(super) fn contains(self, client: IpAddr) -> bool {
        let Self::Range { address, free_bits } = self else { return self == Self::Any };
        let difference = match (address, client.to_canonical()) {
            (IpAddr::V4(address), IpAddr::V4(client)) => u128::from(address.to_bits() ^ client.to_bits()),
            (IpAddr::V6(address), IpAddr::V6(client)) => address.to_bits() ^ client.to_bits(),
            (IpAddr::V4(_), IpAddr::V6(_)) | (IpAddr::V6(_), IpAddr::V4(_)) => return false,
        };
        difference.unbounded_shr(free_bits) == 0
    }
}
