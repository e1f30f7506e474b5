//! The Secrets that hold issued certificates. Annotations record the hosts and the ACME directory; a Secret without
//! them is managed by someone else and is left alone.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1;
use serde_json::json;
use x509_parser::extensions::ParsedExtension;
use xebec_apiserver::cache::{Cache, Stored};
use xebec_apiserver::registry::{Registry, RequestContext, Target, WriteOptions};
use xebec_kinds::kinds::SECRET;
use xebec_proto::tls;
use xebec_proto::validity::Validity;

use super::FIELD_MANAGER;
use super::desired::{DesiredCertificate, SecretName};
use super::error::AcmeError;

pub(super) const DIRECTORY_ANNOTATION: &str = "xebec.dev/acme-directory";
const HOSTS_ANNOTATION: &str = "xebec.dev/acme-hosts";

/// A certificate chain and its private key, both as PEM.
#[derive(Clone)]
pub(super) struct Certificate {
    pub(super) chain: String,
    pub(super) key: String,
}

/// The relevant fields of an issued certificate.
pub(super) struct Leaf {
    pub(super) validity: Validity,
    /// The certificate identifier for renewal information (RFC 9773, section 4.1).
    pub(super) id: Option<String>,
}

impl Leaf {
    /// Parses the first certificate of a PEM chain.
    pub(super) fn read(chain: &[u8]) -> Option<Leaf> {
        let chain = tls::certificates(chain).ok()?;
        let (_, parsed) = x509_parser::parse_x509_certificate(chain.first()?).ok()?;
        let key_id = parsed.extensions().iter().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::AuthorityKeyIdentifier(identifier) => identifier.key_identifier.as_ref(),
            _ => None,
        });
        let id =
            key_id.map(|key_id| [key_id.0, parsed.raw_serial()].map(|part| URL_SAFE_NO_PAD.encode(part)).join("."));
        Some(Leaf { validity: Validity::of(chain.first()?).ok()?, id })
    }
}

/// The state of a certificate's Secret.
pub(super) enum SecretState {
    /// The Secret does not exist, or has no certificate for these hosts from this directory.
    Missing,
    /// The Secret is managed by someone else, such as cert-manager.
    Foreign,
    /// The Secret holds the desired certificate.
    Current(Leaf),
}

pub(super) fn secret_state(
    cache: &Cache,
    (namespace, name): &SecretName,
    desired: &DesiredCertificate,
    directory: &str,
) -> SecretState {
    let Some(stored) = cache.get(&SECRET, Some(namespace), name) else { return SecretState::Missing };
    if !is_managed(&stored) {
        return SecretState::Foreign;
    }
    let annotation = |key: &str| stored.object.meta().annotations.get(key).map(String::as_str);
    let is_match =
        annotation(DIRECTORY_ANNOTATION) == Some(directory) && annotation(HOSTS_ANNOTATION) == Some(&*hosts(desired));
    let leaf = chain(&stored).filter(|_| is_match).and_then(|chain| Leaf::read(&chain));
    leaf.map_or(SecretState::Missing, SecretState::Current)
}

/// Whether the Secret holds exactly this certificate.
pub(super) fn holds(cache: &Cache, (namespace, name): &SecretName, certificate: &Certificate) -> bool {
    let existing = cache.get(&SECRET, Some(namespace), name).and_then(|stored| chain(&stored));
    existing.is_some_and(|chain| chain == certificate.chain.as_bytes())
}

/// Writes a certificate to its Secret.
pub(super) async fn write_secret(
    registry: &Registry,
    (namespace, name): &SecretName,
    desired: &DesiredCertificate,
    directory: &str,
    certificate: Certificate,
) -> Result<(), AcmeError> {
    let (cx, target) = (RequestContext::internal(), Target::new(&SECRET, Some(namespace), name));
    let annotations = json!({DIRECTORY_ANNOTATION: directory, HOSTS_ANNOTATION: hosts(desired)});
    let [chain, key] = [certificate.chain, certificate.key].map(|text| ByteString(text.into_bytes()));
    let data = json!({"tls.crt": chain, "tls.key": key});
    let Some(existing) = registry.cache().get(&SECRET, Some(namespace), name) else {
        let secret = json!({"metadata": {"annotations": annotations}, "type": "kubernetes.io/tls", "data": data});
        return Ok(registry.create(&cx, &target, secret, &WriteOptions::by(FIELD_MANAGER)).await.map(drop)?);
    };
    if !is_managed(&existing) {
        return Err(AcmeError::SecretNotManaged);
    }
    let metadata = json!({"annotations": annotations, "resourceVersion": existing.revision.to_string()});
    Ok(registry.merge(&cx, &target, json!({"metadata": metadata, "data": data}), FIELD_MANAGER).await?)
}

fn is_managed(secret: &Stored) -> bool {
    secret.object.meta().annotations.contains_key(DIRECTORY_ANNOTATION)
}

fn hosts(desired: &DesiredCertificate) -> String {
    desired.hosts.iter().map(String::as_str).collect::<Vec<_>>().join(",")
}

fn chain(secret: &Stored) -> Option<Vec<u8>> {
    Some(secret.object.decode::<v1::Secret>().ok()?.data?.remove("tls.crt")?.0)
}
