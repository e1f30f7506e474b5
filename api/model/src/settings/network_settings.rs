//! The ConfigMap that configures the cluster network at runtime.

use std::str::FromStr;

/// The namespace of the ConfigMap.
pub const NAMESPACE: &str = "kube-system";
/// The name of the ConfigMap.
pub const NAME: &str = "xebec-network";
/// Key for the encryption of traffic between nodes.
pub const ENCRYPTION: &str = "encryption";

/// Key for the address pool of LoadBalancer Services: CIDRs, or ranges such as `192.0.2.10-192.0.2.20`, of either IP
/// family.
pub const BALANCER_ADDRESSES: &str = "load-balancer-addresses";

/// Key for whether the ingress proxy trusts `X-Forwarded-…` headers from load balancers in front of it. This and the
/// following keys have the same names as in ingress-nginx.
pub const FORWARDED_HEADERS: &str = "use-forwarded-headers";
/// Key for whether those load balancers use the PROXY protocol.
pub const PROXY_PROTOCOL: &str = "use-proxy-protocol";
/// Key for the addresses of those load balancers.
pub const TRUSTED_PROXIES: &str = "proxy-real-ip-cidr";
/// Key for whether Ingress hosts send the HTTP Strict Transport Security (HSTS) header.
pub const HSTS: &str = "hsts";
/// Key for the HSTS `max-age`, in seconds.
pub const HSTS_MAX_AGE: &str = "hsts-max-age";
/// Key for whether HSTS includes subdomains.
pub const HSTS_SUBDOMAINS: &str = "hsts-include-subdomains";
/// Key for the HSTS `preload` directive.
pub const HSTS_PRELOAD: &str = "hsts-preload";

/// Parses a boolean value as Go, and therefore ingress-nginx, does.
pub fn is_true(value: &str) -> bool {
    matches!(value.trim(), "1" | "t" | "T" | "true" | "True" | "TRUE")
}

/// The encryption of traffic between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encryption {
    None,
    Wireguard,
}

impl Encryption {
    /// Returns the value as written in the ConfigMap.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Wireguard => "wireguard",
        }
    }
}

impl FromStr for Encryption {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        [Self::None, Self::Wireguard].into_iter().find(|mode| mode.as_str() == text).ok_or(())
    }
}
