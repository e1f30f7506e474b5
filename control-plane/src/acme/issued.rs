//! The Secrets that hold certificates from the authority. Annotations say for which hosts, and from which directory; one without them is
//! somebody else's, and stays as it is.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1;
use serde_json::json;
use x509_parser::extensions::ParsedExtension;
use xebec_api::kinds::SECRET;
use xebec_proto::tls;
use xebec_proto::validity::Validity;

use super::FIELD_MANAGER;
use super::desired::{DesiredCertificate, SecretName};
use super::error::AcmeError;
use crate::cache::{Cache, Stored};
use crate::registry::{Registry, RequestContext, Target, WriteOptions};

pub(super) const DIRECTORY: &str = "xebec.dev/acme-directory";
const HOSTS: &str = "xebec.dev/acme-hosts";

/// A certificate with its chain, and its key, both as PEM.
#[derive(Clone)]
pub(super) struct Certificate {
    pub(super) chain: String,
    pub(super) key: String,
}

/// What matters of an issued certificate.
pub(super) struct Leaf {
    pub(super) validity: Validity,
    /// How the authority knows it (RFC 9773, section 4.1).
    pub(super) id: Option<String>,
}

impl Leaf {
    /// The first certificate of a PEM chain.
    pub(super) fn read(chain: &[u8]) -> Option<Leaf> {
        let chain = tls::certificates(chain).ok()?;
        let (_, parsed) = x509_parser::parse_x509_certificate(chain.first()?).ok()?;
        let key_id = parsed.extensions().iter().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::AuthorityKeyIdentifier(authority) => authority.key_identifier.as_ref(),
            _ => None,
        });
        let id =
            key_id.map(|key_id| [key_id.0, parsed.raw_serial()].map(|part| URL_SAFE_NO_PAD.encode(part)).join("."));
        Some(Leaf { validity: Validity::of(chain.first()?).ok()?, id })
    }
}

/// What a Secret holds.
pub(super) enum Content {
    /// It is not there, or has no certificate for these hosts from this directory.
    Missing,
    /// Somebody else has made it, such as cert-manager.
    Foreign,
    /// The certificate that is wanted.
    Current(Leaf),
}

pub(super) fn content(
    cache: &Cache,
    (namespace, name): &SecretName,
    wanted: &DesiredCertificate,
    directory: &str,
) -> Content {
    let Some(stored) = cache.get(&SECRET, Some(namespace), name) else { return Content::Missing };
    if !is_ours(&stored) {
        return Content::Foreign;
    }
    let said = |note: &str| stored.object.meta().annotations.get(note).map(String::as_str);
    let is_as_wanted = said(DIRECTORY) == Some(directory) && said(HOSTS) == Some(&*hosts(wanted));
    let leaf = chain(&stored).filter(|_| is_as_wanted).and_then(|chain| Leaf::read(&chain));
    leaf.map_or(Content::Missing, Content::Current)
}

/// Whether the Secret has this very certificate.
pub(super) fn holds(cache: &Cache, (namespace, name): &SecretName, certificate: &Certificate) -> bool {
    let present = cache.get(&SECRET, Some(namespace), name).and_then(|stored| chain(&stored));
    present.is_some_and(|chain| chain == certificate.chain.as_bytes())
}

/// Puts a certificate into its Secret.
pub(super) async fn keep(
    registry: &Registry,
    (namespace, name): &SecretName,
    wanted: &DesiredCertificate,
    directory: &str,
    certificate: Certificate,
) -> Result<(), AcmeError> {
    let (cx, target) = (RequestContext::of_masters(), Target::new(&SECRET, Some(namespace), name));
    let annotations = json!({DIRECTORY: directory, HOSTS: hosts(wanted)});
    let [chain, key] = [certificate.chain, certificate.key].map(|text| ByteString(text.into_bytes()));
    let data = json!({"tls.crt": chain, "tls.key": key});
    let Some(present) = registry.cache().get(&SECRET, Some(namespace), name) else {
        let secret = json!({"metadata": {"annotations": annotations}, "type": "kubernetes.io/tls", "data": data});
        return Ok(registry.create(&cx, &target, secret, &WriteOptions::by(FIELD_MANAGER)).await.map(drop)?);
    };
    if !is_ours(&present) {
        return Err(AcmeError::Taken);
    }
    let metadata = json!({"annotations": annotations, "resourceVersion": present.revision.to_string()});
    Ok(registry.merge(&cx, &target, json!({"metadata": metadata, "data": data}), FIELD_MANAGER).await?)
}

fn is_ours(secret: &Stored) -> bool {
    secret.object.meta().annotations.contains_key(DIRECTORY)
}

fn hosts(wanted: &DesiredCertificate) -> String {
    wanted.hosts.iter().map(String::as_str).collect::<Vec<_>>().join(",")
}

fn chain(secret: &Stored) -> Option<Vec<u8>> {
    Some(secret.object.decode::<v1::Secret>().ok()?.data?.remove("tls.crt")?.0)
}
