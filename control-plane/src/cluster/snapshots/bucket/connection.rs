//! HTTP to a store, with TLS as masters speak it everywhere.

use std::time::Duration;

use object_store::ClientOptions;
use object_store::client::{HttpClient, HttpConnector};
use reqwest::Client;
use reqwest::redirect::Policy;

use super::super::error::SnapshotError;
use super::{BucketConfig, Endpoint};
use crate::outbound::tls::Trust;
use crate::outbound::web::client;

const CONNECT: Duration = Duration::from_secs(10);
/// For the answer to one request, a part of an upload included, and then for each piece of its body.
const PATIENCE: Duration = Duration::from_secs(60);

/// Gives the library our own client instead of one of its making.
#[derive(Debug)]
pub(super) struct Connector(Client);

impl Connector {
    pub(super) fn new(config: &BucketConfig) -> Result<Connector, SnapshotError> {
        Connector::build(config, config.endpoint.as_ref().is_some_and(Endpoint::is_loopback))
    }

    /// With the store's trust. `is_direct`: a proxy of the environment is not used.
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
        let builder = builder.redirect(Policy::none()).connect_timeout(CONNECT).read_timeout(PATIENCE);
        builder.build().map(Connector).map_err(|source| failed(source.into()))
    }
}

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> Result<HttpClient, object_store::Error> {
        Ok(HttpClient::new(self.0.clone()))
    }
}
