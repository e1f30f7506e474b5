//! Selects the TLS certificate for each host.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::api::core::v1::Secret;
use rustls::client::verify_server_name;
use rustls::pki_types::ServerName;
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use x509_parser::prelude::{GeneralName, X509Certificate};
use xebec_gateway::host::{Specificity, specificity};

use super::ownership::HostAccess;
use super::routes::{Routes, TlsClaim};
use super::state::Name;
use super::{Problem, host_keys, key_pair};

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
            problems.extend(name_problem(claim, certified));
            for host in claim.hosts.iter().filter(|host| !claim.is_for_aliases || is_issued_for(certified, host)) {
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

    /// Returns the certificate among `secrets` that is valid for the host, or else has it as its common name, or else
    /// the first one.
    pub(super) fn choose(&self, secrets: &[Name], host: &str) -> Option<Arc<CertifiedKey>> {
        let listed = || secrets.iter().filter_map(|secret| self.by_secret.get(secret));
        listed()
            .find(|certificate| is_valid_for(certificate, host))
            .or_else(|| listed().find(|certificate| has_only_common_name(certificate, host)))
            .or_else(|| listed().next())
            .cloned()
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

/// Reports a host that the certificate is not valid for.
fn name_problem(claim: &TlsClaim, certified: &CertifiedKey) -> Option<Problem> {
    let secret = &claim.secret;
    let mut hosts = claim.hosts.iter().filter(|_| !claim.is_for_aliases);
    if let Some(host) = hosts.clone().find(|host| !is_issued_for(certified, host)) {
        let message = format!("the certificate in Secret {secret} is not valid for {host}");
        return Some(claim.problem_template.with_message(message));
    }
    let host = hosts.find(|host| !is_valid_for(certified, host))?;
    let message = format!(
        "the certificate in Secret {secret} has {host} only as its common name. The proxy accepts it, but browsers \
         require a subjectAltName"
    );
    Some(Problem { reason: "NoSubjectAltName", ..claim.problem_template.with_message(message) })
}

fn is_issued_for(certified: &CertifiedKey, host: &str) -> bool {
    is_valid_for(certified, host) || has_only_common_name(certified, host)
}

/// Whether the certificate is valid for this host.
pub(super) fn is_valid_for(certified: &CertifiedKey, host: &str) -> bool {
    let Ok(name) = ServerName::try_from(host.replacen('*', "any", 1)) else { return true };
    let parsed = certified.end_entity_cert().and_then(ParsedCertificate::try_from);
    match parsed {
        Ok(parsed) => verify_server_name(&parsed, &name).is_ok(),
        Err(_) => key_pair::leaf(&certified.cert).is_ok_and(|leaf| dns_names(&leaf).any(|name| covers(name, host))),
    }
}

/// Whether the certificate has no DNS names, as in X.509 version 1, and its common name covers the host.
fn has_only_common_name(certified: &CertifiedKey, host: &str) -> bool {
    let Ok(leaf) = key_pair::leaf(&certified.cert) else { return false };
    let mut common_names = leaf.subject().iter_common_name().filter_map(|name| name.as_str().ok());
    dns_names(&leaf).next().is_none() && common_names.any(|name| covers(name, host))
}

fn dns_names<'a>(certificate: &'a X509Certificate<'_>) -> impl Iterator<Item = &'a str> {
    let extension = certificate.subject_alternative_name().ok().flatten();
    extension.into_iter().flat_map(|extension| &extension.value.general_names).filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(*name),
        _ => None,
    })
}

fn covers(name: &str, host: &str) -> bool {
    !name.is_empty() && host_keys(host).any(|key| key.eq_ignore_ascii_case(name))
}

/// Parses a Secret of type `kubernetes.io/tls`.
pub(super) fn read(secret: &Secret) -> CertificateResult {
    let text = |key: &str| {
        let data = secret.data.as_ref().and_then(|data| data.get(key));
        data.map(|data| data.0.as_slice()).ok_or_else(|| format!("missing key {key}"))
    };
    key_pair::load(text("tls.crt")?, text("tls.key")?).map(Arc::new).map_err(|error| error.to_string())
}
