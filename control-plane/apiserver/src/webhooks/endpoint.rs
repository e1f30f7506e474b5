//! Parses a webhook's `clientConfig`.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::Uri;
use rustls::ClientConfig;
use serde_json::Value;
use xebec_model::value;

use super::EndpointError;
use crate::outbound::tls::{self, Trust};
use crate::outbound::{PortRef, ServiceRef};

const HTTPS: u16 = 443;

/// The location of a webhook server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerLocation {
    /// A host name or IP address, and a port.
    Host(String, u16),
    /// Any ready endpoint of a Service.
    Service(ServiceRef),
}

/// A webhook server.
#[derive(Clone, Debug)]
pub struct Endpoint {
    pub location: ServerLocation,
    /// The name that the server's certificate must be valid for.
    pub name: String,
    /// The request URL.
    pub uri: Uri,
    /// The TLS configuration, with the CAs to trust.
    pub tls: Arc<ClientConfig>,
}

impl Endpoint {
    /// Parses a `clientConfig` that has already passed validation.
    pub fn read(config: &Value) -> Result<Endpoint, EndpointError> {
        let (location, name, uri) = match config.get("service").filter(|service| service.is_object()) {
            Some(service) => service_address(service)?,
            None => url_address(value::text(config, "/url").unwrap_or_default())?,
        };
        let trust = match value::text(config, "/caBundle") {
            None => Trust::System,
            Some(bundle) => Trust::Bundle(STANDARD.decode(bundle).map_err(|error| EndpointError::Trust(error.into()))?),
        };
        let tls = tls::config(&trust, None).map_err(EndpointError::Trust)?;
        Ok(Endpoint { location, name, uri, tls })
    }
}

type WebhookAddress = (ServerLocation, String, Uri);

fn service_address(service: &Value) -> Result<WebhookAddress, EndpointError> {
    let text = |pointer: &str| value::text(service, pointer).unwrap_or_default().to_owned();
    let (namespace, name) = (text("/namespace"), text("/name"));
    let port = value::number(service, "/port").and_then(|port| u16::try_from(port).ok()).unwrap_or(HTTPS);
    let path = value::text(service, "/path").unwrap_or("/");
    let host = format!("{name}.{namespace}.svc");
    let uri =
        uri(&format!("https://{host}:{port}{path}"), "the service's name, namespace or path is not valid in a URL")?;
    let location = ServerLocation::Service(ServiceRef { namespace, name, port: PortRef::Number(port) });
    Ok((location, host, uri))
}

fn url_address(url: &str) -> Result<WebhookAddress, EndpointError> {
    let uri = uri(url, "the URL is malformed")?;
    let host = uri.host().unwrap_or_default().trim_start_matches('[').trim_end_matches(']').to_owned();
    if uri.scheme_str() != Some("https") || host.is_empty() {
        return Err(EndpointError::Address("the URL must start with https:// and a host"));
    }
    let location = ServerLocation::Host(host.clone(), uri.port_u16().unwrap_or(HTTPS));
    Ok((location, host, uri))
}

fn uri(text: &str, reason: &'static str) -> Result<Uri, EndpointError> {
    text.parse().map_err(|_| EndpointError::Address(reason))
}
