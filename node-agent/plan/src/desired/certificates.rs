//! Keys and certificates for `podCertificate` projected volumes, and the outcome of a PodCertificateRequest.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::PodCertificateProjection;
use serde_json::Value;
use xebec_model::certificates::pem;
use xebec_model::certificates::pod_certificate::{ISSUED, chain, decision};
use xebec_model::value::text;

/// A private key and its issued certificate chain, in PEM format.
#[derive(Clone, PartialEq, Eq)]
pub struct Credential {
    key: String,
    chain: String,
}

impl Credential {
    /// Returns the path and content of each file that the projection requests.
    pub fn files<'a>(&self, source: &'a PodCertificateProjection) -> impl Iterator<Item = (&'a str, String)> {
        let files = [
            (&source.credential_bundle_path, format!("{}{}", self.key, self.chain)),
            (&source.key_path, self.key.clone()),
            (&source.certificate_chain_path, self.chain.clone()),
        ];
        files.into_iter().filter_map(|(path, content)| Some((path.as_deref()?, content)))
    }
}

/// The credentials of one pod, by projection.
#[derive(Clone, Default, PartialEq)]
pub struct Certificates(Vec<(PodCertificateProjection, Credential)>);

impl Certificates {
    /// Stores a credential, replacing the previous one.
    pub fn insert(&mut self, source: &PodCertificateProjection, credential: Credential) {
        self.0.retain(|(other, _)| other != source);
        self.0.push((source.clone(), credential));
    }

    /// Returns the credential for a projection, if it has been issued.
    pub fn get(&self, source: &PodCertificateProjection) -> Option<&Credential> {
        self.0.iter().find(|(other, _)| other == source).map(|(_, credential)| credential)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// The outcome of a PodCertificateRequest.
pub enum RequestOutcome {
    /// The signer has not decided yet.
    Pending,
    /// The credential, and the time until it should be renewed.
    Issued(Credential, Duration),
    /// The reason why no certificate will be issued.
    Refused(String),
}

impl RequestOutcome {
    /// Reads the status of the request that was created for this private key (PKCS #8).
    pub fn read(request: &Value, key: &[u8]) -> RequestOutcome {
        let Some((state, condition)) = decision(request) else { return RequestOutcome::Pending };
        if state != ISSUED {
            let [reason, message] = ["/reason", "/message"].map(|pointer| text(condition, pointer).unwrap_or_default());
            return RequestOutcome::Refused(format!("{state} ({reason}): {message}"));
        }
        match (chain(text(request, "/status/certificateChain").unwrap_or_default()), time_until_refresh(request)) {
            (Ok(chain), Some(until_refresh)) => {
                let chain = chain.iter().map(|der| pem::certificate(der)).collect();
                RequestOutcome::Issued(Credential { key: pem::block("PRIVATE KEY", key), chain }, until_refresh)
            }
            _ => RequestOutcome::Refused("the status of the request is invalid".to_owned()),
        }
    }
}

/// Returns the time until renewal. It uses only the signer's timestamps, so it does not depend on this node's clock.
fn time_until_refresh(request: &Value) -> Option<Duration> {
    let timestamp_at = |pointer: &str| text(request, pointer)?.parse::<Timestamp>().ok();
    Duration::try_from(timestamp_at("/status/beginRefreshAt")?.duration_since(timestamp_at("/status/notBefore")?)).ok()
}
