//! Selects the proxy for a connection as kubectl does: the kubeconfig's, or else the environment's.

use std::net::IpAddr;

use ipnetwork::IpNetwork;
use xebec_proto::dial::{Proxy, ProxyError};
use xebec_proto::endpoint::Endpoint;

/// `named` is the cluster's `proxy-url`.
pub(super) fn choose(
    named: Option<&str>,
    endpoint: &Endpoint,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Option<Proxy>, ProxyError> {
    let lookup_any_case = |name: &str| variable(name).or_else(|| variable(&name.to_lowercase()));
    let wanted = match named.filter(|url| !url.is_empty()) {
        Some(url) => Some(url.to_owned()),
        None if bypasses_proxy(endpoint, &lookup_any_case("NO_PROXY").unwrap_or_default()) => None,
        None => lookup_any_case("HTTPS_PROXY"),
    };
    wanted.map(|url| url.parse()).transpose()
}

/// Whether the endpoint is loopback or matches `NO_PROXY`: a domain with its subdomains, an IP address, a CIDR, or `*`.
fn bypasses_proxy(endpoint: &Endpoint, no_proxy: &str) -> bool {
    let host = endpoint.host().to_lowercase();
    let address: Option<IpAddr> = host.parse().ok();
    let is_loopback = host == "localhost" || address.is_some_and(|address| address.is_loopback());
    is_loopback
        || no_proxy.split(',').map(str::trim).filter(|entry| !entry.is_empty()).any(|entry| {
            let network = entry.parse::<IpNetwork>().ok().zip(address);
            network.map_or_else(
                || matches_entry(entry, &host, endpoint.port()),
                |(network, address)| network.contains(address),
            )
        })
}

fn matches_entry(entry: &str, host: &str, port: u16) -> bool {
    let entry = entry.to_lowercase();
    let (entry, port_matches) = match entry.rsplit_once(':') {
        Some((name, digits)) if !name.contains(':') => (name, digits.parse() == Ok(port)),
        _ => (entry.as_str(), true),
    };
    let domain = entry.trim_start_matches('*').trim_start_matches('.');
    let is_subdomain = host.strip_suffix(domain).is_some_and(|rest| rest.ends_with('.'));
    port_matches && (entry == "*" || entry == host || is_subdomain)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(named: Option<&str>, host: &str, no_proxy: &str, expected: Option<&str>) {
        let variable = |name: &str| match name {
            "https_proxy" => Some("proxy:3128".to_owned()),
            "NO_PROXY" => Some(no_proxy.to_owned()),
            _ => None,
        };
        let chosen = choose(named, &Endpoint::new(host, 443), variable).expect("a valid proxy");
        assert_eq!(chosen.map(|proxy| proxy.to_string()).as_deref(), expected, "{host} with NO_PROXY={no_proxy:?}");
    }

    #[test]
    fn kubeconfig_proxy_overrides_the_environment() {
        check(Some("socks5://other:1080"), "m1.example", "*", Some("socks5://other:1080"));
        check(Some(""), "m1.example", "", Some("http://proxy:3128"));
        check(None, "m1.example", "", Some("http://proxy:3128"));
    }

    #[test]
    fn loopback_and_no_proxy_hosts_bypass_the_proxy() {
        for (host, no_proxy) in [
            ("localhost", ""),
            ("127.0.0.1", ""),
            ("m1.example", "other, example"),
            ("m1.example", ".example"),
            ("m1.example", "*.example:443"),
            ("m1.example", "M1.example"),
            ("10.0.0.7", "10.0.0.0/8"),
            ("10.0.0.7", "10.0.0.7"),
            ("fd00::1", "fd00::/8"),
            ("m1", "*"),
        ] {
            check(None, host, no_proxy, None);
        }
        for (host, no_proxy) in [("m1.example", "ample"), ("m1.example", "example:6443"), ("10.0.0.7", "10.1.0.0/16")] {
            check(None, host, no_proxy, Some("http://proxy:3128"));
        }
    }

    #[test]
    fn unsupported_proxy_scheme_is_rejected() {
        assert!(choose(Some("ftp://x"), &Endpoint::new("m1", 443), |_| None).is_err());
    }
}
