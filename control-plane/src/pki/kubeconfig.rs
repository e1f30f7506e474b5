//! Renders the admin's kubeconfig with embedded certificates, and reads the user's certificate back from it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::CertificateDer;
use serde_json::json;
use xebec_proto::join::ChainAndKey;
use xebec_proto::tls;

use super::CaSet;
pub use crate::compat::deprecated_pki_kubeconfig_aliases::*;

/// The cluster extension that names the `master` that wrote a kubeconfig, and the shared `server` that it applies to.
/// Without a quorum no master holds the virtual address, and the CLI must still reach one.
pub const MASTER_EXTENSION: &str = "xebec.dev/master";

/// Renders a kubeconfig with one cluster, one user and one context, which is the current one.
pub fn render(server: &str, serving_ca: &str, user: &ChainAndKey) -> String {
    render_shared(server, server, serving_ca, user)
}

/// Like [`render`], for a `server` that may lead to other masters than this `master`.
pub(super) fn render_shared(server: &str, master: &str, serving_ca: &str, user: &ChainAndKey) -> String {
    let extensions = json!([{"name": MASTER_EXTENSION, "extension": {"server": server, "master": master}}]);
    let extensions = if server == master { String::new() } else { format!("\n    extensions: {extensions}") };
    let (ca, certificate, key) = (encode(serving_ca), encode(&user.chain), encode(&user.key));
    format!(
        "apiVersion: v1
kind: Config
clusters:
- name: xebec
  cluster:
    server: {server}
    certificate-authority-data: {ca}{extensions}
users:
- name: xebec-admin
  user:
    client-certificate-data: {certificate}
    client-key-data: {key}
contexts:
- name: xebec
  context:
    cluster: xebec
    user: xebec-admin
current-context: xebec
"
    )
}

/// Returns the user's certificate from a kubeconfig produced by [`render`].
pub fn certificate(text: &str) -> Option<CertificateDer<'static>> {
    tls::certificates(&value(text, "client-certificate-data: ")?).ok()?.into_iter().next()
}

/// Whether a kubeconfig produced by [`render`] trusts these CAs and has a user certificate from the current signing CA.
pub fn matches_cas(text: &str, cas: &CaSet) -> bool {
    let trusted = format!("certificate-authority-data: {}", encode(&cas.serving.bundle()));
    let signer = value(text, "client-certificate-data: ").and_then(|chain| tls::issuer_fingerprint(&chain).ok());
    text.lines().any(|line| line.trim() == trusted) && signer == Some(cas.client.hash())
}

fn value(text: &str, key: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text.lines().find_map(|line| line.trim().strip_prefix(key))?).ok()
}

fn encode(text: &str) -> String {
    STANDARD.encode(text)
}
