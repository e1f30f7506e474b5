//! HTTP clients for servers that users configure by URL.

use std::net::IpAddr;
use std::sync::Arc;

use reqwest::{Client, ClientBuilder, Url};

use super::tls::{Trust, config};

/// Returns a client builder with the given trust. If `is_loopback`, proxies are bypassed.
pub fn client(trust: &Trust, is_loopback: bool) -> Result<ClientBuilder, Box<dyn std::error::Error + Send + Sync>> {
    let builder = Client::builder()
        .user_agent(concat!("xebec/", env!("CARGO_PKG_VERSION")))
        .tls_backend_preconfigured(Arc::unwrap_or_clone(config(trust, None)?));
    // A proxy would connect to its own loopback address.
    Ok(if is_loopback { builder.no_proxy() } else { builder })
}

/// Whether the URL's host is `localhost` or a loopback address.
pub fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}
