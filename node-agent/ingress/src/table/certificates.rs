//! Selects the TLS certificate for each host.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::api::core::v1::Secret;
use rustls::client::verify_server_name;
use rustls::pki_types::ServerName;
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use xebec_gateway::host::{Specificity, specificity};
use xebec_proto::tls;

use super::ownership::HostAccess;
use super::routes::Routes;
use super::state::Name;
use super::{Problem, host_keys};

/// The certificate and key of a Secret, or the reason why they are unusable.
pub(super) type CertificateResult = Result<Arc<CertifiedKey>, String>;

/// The certificates referenced by Ingresses and Gateways.
#[derive(Debug, Default)]
pub(super) struct Certificates {
    /// Certificates of Ingresses. A wildcard key matches one label, and the empty key matches every host. Each list is
    /// in order of preference, because several namespaces may use the same wildcard, each for its own hosts.
    by_host: BTreeMap<String, Vec<HostCertificate>>,
    access: HostAccess,
    /// Certificates of Gateways.
    by_secret: BTreeMap<Name, Arc<CertifiedKey>>,
}

/// The certificate that an Ingress provides for a host.
#[derive(Debug)]
struct HostCertificate {
    key: Arc<CertifiedKey>,
    namespace: String,
    /// Whether the certificate is valid for that host.
    covers_host: bool,
}

impl Certificates {
    /// If several Ingresses provide a certificate for a host, the first valid one wins, or else the first one.
    pub(super) fn new(
        routes: &Routes,
        gateway_secrets: &BTreeSet<(Name, Problem)>,
        secrets: &BTreeMap<Name, CertificateResult>,
    ) -> (Certificates, Vec<Problem>) {
        let mut certificates = Certificates { access: routes.access.clone(), ..Certificates::default() };
        let mut problems = Vec::new();
        for claim in &routes.tls {
            let certified = match lookup_certificate(&claim.secret, secrets) {
                Ok(certified) => certified,
                Err(message) => {
                    problems.push(claim.problem_template.with_message(message));
                    continue;
                }
            };
            let uncovered_host =
                claim.hosts.iter().find(|host| !claim.is_for_aliases && !is_valid_for(certified, host));
            let message = |host: &String| format!("the certificate in Secret {} is not valid for {host}", claim.secret);
            problems.extend(uncovered_host.map(|host| claim.problem_template.with_message(message(host))));
            for host in claim.hosts.iter().filter(|host| !claim.is_for_aliases || is_valid_for(certified, host)) {
                certificates.offer(host, certified, &claim.secret.namespace);
            }
        }
        for (secret, problem_template) in gateway_secrets {
            match lookup_certificate(secret, secrets) {
                Ok(certified) => drop(certificates.by_secret.insert(secret.clone(), certified.clone())),
                Err(message) => problems.push(problem_template.with_message(message)),
            }
        }
        (certificates, problems)
    }

    fn offer(&mut self, host: &str, key: &Arc<CertifiedKey>, namespace: &str) {
        let covers_host = is_valid_for(key, host);
        let offers = self.by_host.entry(host.to_owned()).or_default();
        let position = offers.partition_point(|earlier| earlier.covers_host || !covers_host);
        if offers.iter().take(position).all(|preferred| preferred.namespace != namespace) {
            offers.insert(position, HostCertificate { key: key.clone(), namespace: namespace.to_owned(), covers_host });
        }
    }

    /// Returns the Ingress certificate for a host and the specificity of its key. A certificate that is not valid for
    /// the host is used only if there is no valid one.
    pub(super) fn find(&self, host: &str) -> Option<(Arc<CertifiedKey>, Option<Specificity>)> {
        let mut candidates = self.candidates(host);
        let most_specific = candidates.next()?;
        let is_valid = |(candidate, _): &(&HostCertificate, Specificity)| is_valid_for(&candidate.key, host);
        let better = if most_specific.0.covers_host { None } else { candidates.find(is_valid) };
        let (certificate, specificity) = better.unwrap_or(most_specific);
        Some((certificate.key.clone(), Some(specificity)))
    }

    /// Whether the host has a certificate of its own. A default certificate counts only if it is valid for the host.
    pub(super) fn has_own(&self, host: &str) -> bool {
        self.candidates(host)
            .next()
            .is_some_and(|(candidate, close)| close != specificity("") || is_valid_for(&candidate.key, host))
    }

    /// Returns the certificates that may be served for a host, most specific first.
    fn candidates(&self, host: &str) -> impl Iterator<Item = (&HostCertificate, Specificity)> {
        host_keys(host).filter_map(move |key| {
            let offers = self.by_host.get(&*key)?;
            let specificity @ (is_exact, _) = specificity(&key);
            if is_exact {
                return Some((offers.first()?, specificity));
            }
            let is_permitted = self.access.default_filter(host);
            Some((offers.iter().find(|offer| is_permitted(&offer.namespace))?, specificity))
        })
    }

    /// Whether a Gateway's Secret holds a usable certificate.
    pub(super) fn has(&self, secret: &Name) -> bool {
        self.by_secret.contains_key(secret)
    }

    /// Returns the certificate among `secrets` that is valid for the host, or else the first one.
    pub(super) fn choose(&self, secrets: &[Name], host: &str) -> Option<Arc<CertifiedKey>> {
        let listed = || secrets.iter().filter_map(|secret| self.by_secret.get(secret));
        listed().find(|certificate| is_valid_for(certificate, host)).or_else(|| listed().next()).cloned()
    }
}

fn lookup_certificate<'a>(
    secret: &Name,
    secrets: &'a BTreeMap<Name, CertificateResult>,
) -> Result<&'a Arc<CertifiedKey>, String> {
    match secrets.get(secret) {
        None => Err(format!("Secret {secret} not found")),
        Some(Err(reason)) => Err(format!("Secret {secret}: {reason}")),
        Some(Ok(certified)) => Ok(certified),
    }
}

/// Whether the certificate is valid for this host.
pub(super) fn is_valid_for(certified: &CertifiedKey, host: &str) -> bool {
    let Ok(name) = ServerName::try_from(host.replacen('*', "any", 1)) else { return true };
    let parsed = certified.end_entity_cert().and_then(ParsedCertificate::try_from);
    parsed.is_ok_and(|parsed| verify_server_name(&parsed, &name).is_ok())
}

/// Parses a Secret of type `kubernetes.io/tls`.
pub(super) fn read(secret: &Secret) -> CertificateResult {
    let text = |key: &str| {
        let data = secret.data.as_ref().and_then(|data| data.get(key));
        data.map(|data| data.0.as_slice()).ok_or_else(|| format!("missing key {key}"))
    };
    let chain = tls::certificates(text("tls.crt")?).map_err(|_| "tls.crt holds no certificate")?;
    let key = tls::private_key(text("tls.key")?).map_err(|_| "tls.key holds no private key")?;
    let certified = CertifiedKey::from_der(chain, key, &tls::provider());
    certified.map(Arc::new).map_err(|error| format!("unusable for TLS: {error}"))
}
