//! Names shared by the two halves of ACME (RFC 8555) support: the leader orders certificates from the CA, and the
//! built-in ingress proxy answers the CA's HTTP challenges.

/// The namespace of the ACME ConfigMaps.
pub const NAMESPACE: &str = "kube-system";
/// The ConfigMap that holds the CA's directory URL.
pub const SETTINGS_CONFIG_MAP: &str = "xebec-acme";
/// The ConfigMap that holds responses to pending challenges, keyed by token.
pub const CHALLENGES_CONFIG_MAP: &str = "xebec-acme-answers";
/// The URL path prefix of an HTTP-01 challenge; the token follows it.
pub const CHALLENGE_PATH: &str = "/.well-known/acme-challenge/";
