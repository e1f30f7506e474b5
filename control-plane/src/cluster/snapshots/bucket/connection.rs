//! The HTTP client for the object store, with the same TLS setup that masters use elsewhere.

use std::time::Duration;

use object_store::ClientOptions;
use object_store::client::{HttpClient, HttpConnector};
use reqwest::Client;
use reqwest::redirect::Policy;
use xebec_apiserver::outbound::tls::Trust;
use xebec_apiserver::outbound::web::client;

use super::super::error::SnapshotError;
use super::{BucketConfig, Endpoint};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Applies to the response to each request, including the upload of a part, and then to each chunk of the response
/// body.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// Makes `object_store` use our HTTP client instead of building its own.
#[derive(Debug)]
pub(super) struct Connector(Client);

impl Connector {
    pub(super) fn new(config: &BucketConfig) -> Result<Connector, SnapshotError> {
        Connector::build(config, config.endpoint.as_ref().is_some_and(Endpoint::is_loopback))
    }

    /// Builds a client that trusts the store's CAs. If `is_direct`, proxy environment variables are ignored.
    pub(super) fn build(config: &BucketConfig, is_direct: bool) -> Result<Connector, SnapshotError> {
        let failed = |source| SnapshotError::Tls { address: config.address.to_string(), source };
        let trust = match &config.ca_file {
            None => Trust::System,
            Some(path) => Trust::Bundle(std::fs::read(path).map_err(|source| {
                let path = path.clone();
                SnapshotError::File { operation: "read", path, source }
            })?),
        };
        let builder = client(&trust, is_direct).map_err(failed)?;
        let builder = builder.redirect(Policy::none()).connect_timeout(CONNECT_TIMEOUT).read_timeout(READ_TIMEOUT);
        builder.build().map(Connector).map_err(|source| failed(source.into()))
    }
}

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> Result<HttpClient, object_store::Error> {
        Ok(HttpClient::new(self.0.clone()))
    }
}
