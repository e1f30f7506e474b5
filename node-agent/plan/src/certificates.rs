//! The keys and certificates that a pod's volumes show, and what a signer's answer means for them.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::PodCertificateProjection;
use serde_json::Value;
use xebec_api::pem;
use xebec_api::pod_certificate::{ISSUED, chain, decision};
use xebec_api::value::text;

/// A private key and the chain that was issued for it, as PEM.
#[derive(Clone, PartialEq, Eq)]
pub struct Credential {
    key: String,
    chain: String,
}

impl Credential {
    /// The files that a source names, by their paths.
    pub fn files<'a>(&self, source: &'a PodCertificateProjection) -> impl Iterator<Item = (&'a str, String)> {
        let files = [
            (&source.credential_bundle_path, format!("{}{}", self.key, self.chain)),
            (&source.key_path, self.key.clone()),
            (&source.certificate_chain_path, self.chain.clone()),
        ];
        files.into_iter().filter_map(|(path, content)| Some((path.as_deref()?, content)))
    }
}

/// Those of one pod, by the sources that have asked for them.
#[derive(Clone, Default, PartialEq)]
pub struct Certificates(Vec<(PodCertificateProjection, Credential)>);

impl Certificates {
    /// Keeps one, in place of that before.
    pub fn put(&mut self, source: &PodCertificateProjection, credential: Credential) {
        self.0.retain(|(other, _)| other != source);
        self.0.push((source.clone(), credential));
    }

    /// That of a source, once it is issued.
    pub fn get(&self, source: &PodCertificateProjection) -> Option<&Credential> {
        self.0.iter().find(|(other, _)| other == source).map(|(_, credential)| credential)
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// What has become of a request.
pub enum Answer {
    /// Nothing yet.
    Pending,
    /// With how long it need not be renewed.
    Issued(Credential, Duration),
    /// Why there will be no certificate.
    Refused(String),
}

impl Answer {
    /// Reads the request that was made for this private key (PKCS #8).
    pub fn read(request: &Value, key: &[u8]) -> Answer {
        let Some((state, condition)) = decision(request) else { return Answer::Pending };
        if state != ISSUED {
            let [reason, message] = ["/reason", "/message"].map(|at| text(condition, at).unwrap_or_default());
            return Answer::Refused(format!("{state} ({reason}): {message}"));
        }
        match (chain(text(request, "/status/certificateChain").unwrap_or_default()), fresh_for(request)) {
            (Ok(chain), Some(fresh)) => {
                let chain = chain.iter().map(|der| pem::certificate(der)).collect();
                Answer::Issued(Credential { key: pem::block("PRIVATE KEY", key), chain }, fresh)
            }
            _ => Answer::Refused("its status cannot be read".to_owned()),
        }
    }
}

/// By the signer's times alone, not by how far they are from this node's clock.
fn fresh_for(request: &Value) -> Option<Duration> {
    let at = |pointer: &str| text(request, pointer)?.parse::<Timestamp>().ok();
    Duration::try_from(at("/status/beginRefreshAt")?.duration_since(at("/status/notBefore")?)).ok()
}
