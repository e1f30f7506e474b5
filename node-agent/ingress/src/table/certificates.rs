//! Which certificate is shown for which host.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::api::core::v1::Secret;
use rustls::client::verify_server_name;
use rustls::pki_types::ServerName;
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use xebec_api::gateway::host::{Closeness, closeness};
use xebec_proto::tls;

use super::ownership::HostAccess;
use super::routes::Routes;
use super::world::Name;
use super::{Problem, host_keys};

/// Certificate and key of a Secret, or why there are none.
pub(super) type CertificateResult = Result<Arc<CertifiedKey>, String>;

/// Those that Ingresses and Gateways name.
#[derive(Debug, Default)]
pub(super) struct Certificates {
    /// Of Ingresses; a wildcard stands for one label, and nothing for every host.
    by_host: BTreeMap<String, HostCertificate>,
    access: HostAccess,
    /// Of Gateways.
    by_secret: BTreeMap<Name, Arc<CertifiedKey>>,
}

/// The certificate that an Ingress has for a host.
#[derive(Debug)]
struct HostCertificate {
    key: Arc<CertifiedKey>,
    namespace: String,
    /// It is valid for that host.
    covers_host: bool,
}

impl Certificates {
    /// Of several Ingresses that bring one for a host, the first has it whose certificate is valid for it, or else the first.
    pub(super) fn new(
        routes: &Routes,
        of_gateways: &BTreeSet<(Name, Problem)>,
        secrets: &BTreeMap<Name, CertificateResult>,
    ) -> (Certificates, Vec<Problem>) {
        let mut certificates = Certificates { access: routes.access.clone(), ..Certificates::default() };
        let mut problems = Vec::new();
        for claim in &routes.tls {
            let found = match found(&claim.secret, secrets) {
                Ok(found) => found,
                Err(message) => {
                    problems.push(claim.unsaid.saying(message));
                    continue;
                }
            };
            let misfit = claim.hosts.iter().find(|host| !claim.is_for_names && !is_for(found, host));
            let told = |host: &String| format!("the certificate of Secret {} is not for {host}", claim.secret);
            problems.extend(misfit.map(|host| claim.unsaid.saying(told(host))));
            for host in claim.hosts.iter().filter(|host| !claim.is_for_names || is_for(found, host)) {
                certificates.offer(host, found, &claim.secret.namespace);
            }
        }
        for (secret, unsaid) in of_gateways {
            match found(secret, secrets) {
                Ok(found) => drop(certificates.by_secret.insert(secret.clone(), found.clone())),
                Err(message) => problems.push(unsaid.saying(message)),
            }
        }
        (certificates, problems)
    }

    fn offer(&mut self, host: &str, key: &Arc<CertifiedKey>, namespace: &str) {
        let covers_host = is_for(key, host);
        if self.by_host.get(host).is_none_or(|present| covers_host && !present.covers_host) {
            let certificate = HostCertificate { key: key.clone(), namespace: namespace.to_owned(), covers_host };
            self.by_host.insert(host.to_owned(), certificate);
        }
    }

    /// The one that Ingresses have for a host, and how close what it stands under is. One that is not valid for the host is shown only
    /// if no other is.
    pub(super) fn find(&self, host: &str) -> Option<(Arc<CertifiedKey>, Option<Closeness>)> {
        let mut candidates = self.candidates(host);
        let closest = candidates.next()?;
        let is_valid = |(one, _): &(&HostCertificate, Closeness)| is_for(&one.key, host);
        let better = if closest.0.covers_host { None } else { candidates.find(is_valid) };
        let (certificate, closeness) = better.unwrap_or(closest);
        Some((certificate.key.clone(), Some(closeness)))
    }

    /// Whether there is one for this very host: one that is shown for all hosts may be none that its clients trust.
    pub(super) fn has_own(&self, host: &str) -> bool {
        self.candidates(host).next().is_some_and(|(one, close)| close != closeness("") || is_for(&one.key, host))
    }

    /// Those that may be shown for a host, the closest first.
    fn candidates(&self, host: &str) -> impl Iterator<Item = (&HostCertificate, Closeness)> {
        let all = host_keys(host).filter_map(move |key| Some((self.by_host.get(&*key)?, closeness(&key))));
        all.filter(move |(one, (is_exact, _))| *is_exact || self.access.permits_default(host, &one.namespace))
    }

    /// Whether the one of a Gateway's Secret can be used.
    pub(super) fn has(&self, secret: &Name) -> bool {
        self.by_secret.contains_key(secret)
    }

    /// The one of these Secrets that is for a host, or else the first.
    pub(super) fn choose(&self, secrets: &[Name], host: &str) -> Option<Arc<CertifiedKey>> {
        let all = || secrets.iter().filter_map(|secret| self.by_secret.get(secret));
        all().find(|certificate| is_for(certificate, host)).or_else(|| all().next()).cloned()
    }
}

fn found<'a>(secret: &Name, secrets: &'a BTreeMap<Name, CertificateResult>) -> Result<&'a Arc<CertifiedKey>, String> {
    match secrets.get(secret) {
        None => Err(format!("there is no Secret {secret}")),
        Some(Err(why)) => Err(format!("Secret {secret}: {why}")),
        Some(Ok(found)) => Ok(found),
    }
}

/// Whether clients will take it for this host.
pub(super) fn is_for(certified: &CertifiedKey, host: &str) -> bool {
    let Ok(name) = ServerName::try_from(host.replacen('*', "any", 1)) else { return true };
    let parsed = certified.end_entity_cert().and_then(ParsedCertificate::try_from);
    parsed.is_ok_and(|parsed| verify_server_name(&parsed, &name).is_ok())
}

/// What a Secret of type `kubernetes.io/tls` holds.
pub(super) fn read(secret: &Secret) -> CertificateResult {
    let text = |key: &str| {
        let data = secret.data.as_ref().and_then(|data| data.get(key));
        data.map(|data| data.0.as_slice()).ok_or_else(|| format!("it has no {key}"))
    };
    let chain = tls::certificates(text("tls.crt")?).map_err(|_| "tls.crt holds no certificate")?;
    let key = tls::private_key(text("tls.key")?).map_err(|_| "tls.key holds no private key")?;
    let certified = CertifiedKey::from_der(chain, key, &tls::provider());
    certified.map(Arc::new).map_err(|error| format!("TLS cannot use it: {error}"))
}
