//! The load balancers and CDNs in front of the proxy that are trusted to report the client address, as configured in
//! ConfigMap `xebec-network`.

use std::net::IpAddr;

use ipnetwork::IpNetwork;
use xebec_model::settings::network_settings::{FORWARDED_HEADERS, PROXY_PROTOCOL, TRUSTED_PROXIES};

use super::settings::SettingsReader;
use super::values::{boolean, ranges};

/// Which peers are trusted, and how they report the client address.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct TrustedProxies {
    /// Whether they send `X-Forwarded-…` headers.
    uses_headers: bool,
    /// Whether they use the PROXY protocol.
    uses_proxy_protocol: bool,
    /// `None` trusts every peer.
    ranges: Option<Vec<IpNetwork>>,
}

impl TrustedProxies {
    /// Reads the settings. An invalid value results in no peer being trusted.
    pub(super) fn read(reader: &mut SettingsReader<'_>) -> TrustedProxies {
        let has_ranges = reader.has(TRUSTED_PROXIES);
        TrustedProxies {
            uses_headers: reader.value(FORWARDED_HEADERS, boolean).unwrap_or_default(),
            uses_proxy_protocol: reader.value(PROXY_PROTOCOL, boolean).unwrap_or_default(),
            ranges: has_ranges.then(|| reader.value(TRUSTED_PROXIES, ranges).unwrap_or_default()),
        }
    }

    /// Whether the address is in a trusted range.
    pub(crate) fn contains(&self, address: IpAddr) -> bool {
        self.ranges.as_ref().is_none_or(|ranges| ranges.iter().any(|range| range.contains(address)))
    }

    /// Whether forwarding headers from this peer are trusted.
    pub(crate) fn trusts_headers_from(&self, peer: IpAddr) -> bool {
        self.uses_headers && self.contains(peer)
    }

    /// Whether connections from this peer start with a PROXY protocol header.
    pub(crate) fn expects_proxy_protocol_from(&self, peer: IpAddr) -> bool {
        self.uses_proxy_protocol && self.contains(peer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::settings::Settings;

    fn read(pairs: &[(&str, &str)]) -> (TrustedProxies, Vec<String>) {
        let data = pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let (settings, problems) = Settings::read("uid", &data);
        (
            settings.trusted_proxies,
            problems.into_iter().map(|problem| format!("{}: {}", problem.owner, problem.message)).collect(),
        )
    }

    #[test]
    fn no_peer_is_trusted_unless_configured() {
        let (internal, external) = ([10, 0, 0, 1].into(), [192, 0, 2, 1].into());
        let check = |pairs: &[(&str, &str)], by_headers: [bool; 2], by_protocol: [bool; 2]| {
            let (trusted, problems) = read(pairs);
            assert_eq!(problems, [""; 0]);
            assert_eq!([internal, external].map(|peer| trusted.trusts_headers_from(peer)), by_headers, "{pairs:?}");
            assert_eq!(
                [internal, external].map(|peer| trusted.expects_proxy_protocol_from(peer)),
                by_protocol,
                "{pairs:?}"
            );
        };
        let ranges = (TRUSTED_PROXIES, "10.0.0.0/8, 172.16.0.1");
        check(&[], [false; 2], [false; 2]);
        check(&[ranges], [false; 2], [false; 2]);
        check(&[(FORWARDED_HEADERS, "true")], [true; 2], [false; 2]);
        check(&[(FORWARDED_HEADERS, "true"), ranges], [true, false], [false; 2]);
        check(&[(PROXY_PROTOCOL, "true"), ranges], [false; 2], [true, false]);
    }

    #[test]
    fn invalid_settings_trust_no_peer() {
        let (trusted, problems) =
            read(&[(FORWARDED_HEADERS, "true"), (TRUSTED_PROXIES, "office"), (PROXY_PROTOCOL, "on")]);
        assert!(
            !trusted.trusts_headers_from([10, 0, 0, 1].into())
                && !trusted.expects_proxy_protocol_from([10, 0, 0, 1].into())
        );
        let expected = [
            "use-proxy-protocol must be true or false",
            "proxy-real-ip-cidr must be a comma-separated list of CIDRs such as 10.0.0.0/8",
        ];
        let expected =
            expected.map(|message| format!("ConfigMap kube-system/xebec-network: {message}: the proxy ignores it"));
        assert_eq!(problems, expected);
    }
}
