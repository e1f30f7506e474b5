//! The desired certificates: those that annotated Ingresses and Gateways request, for the hosts and Secrets that they
//! name.
//!
//! Only objects served by the built-in proxy count, and only once they have an address, because the proxy must answer
//! the CA's challenge.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::networking::v1::{IngressClassSpec, IngressSpec};
use xebec_apiserver::cache::{Cache, Stored};
use xebec_controllers::{ObjectRef, Resource};
use xebec_gateway::GROUP;
use xebec_gateway::spec::{GatewayClassSpec, GatewaySpec, Listener, Reference};
use xebec_kinds::kinds::{INGRESS, INGRESS_CLASS};
use xebec_model::Meta;
use xebec_model::networking::ingress_class::{self, IngressClassInfo};
use xebec_model::value::list;

use super::host_ownership::{list_gateway_api, spec};

/// The opt-in annotation, which other ACME controllers use too.
const TLS_ACME_ANNOTATION: &str = "kubernetes.io/tls-acme";

/// Namespace and name of a Secret.
pub(super) type SecretName = (String, String);

/// A certificate that a Secret should hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DesiredCertificate {
    /// In lower case.
    pub(super) hosts: BTreeSet<String>,
    /// The object that receives events about the certificate, with its UID: the first that names the Secret.
    pub(super) requester: (ObjectRef, String),
}

/// Returns all desired certificates.
pub(super) fn all(cache: &Cache) -> BTreeMap<SecretName, DesiredCertificate> {
    let mut desired = DesiredCertificates::default();
    let classes = classes(cache);
    for ingress in cache
        .list(&INGRESS, None)
        .iter()
        .filter(|ingress| requests_certificates(ingress, "/status/loadBalancer/ingress"))
    {
        let spec = spec::<IngressSpec>(ingress).unwrap_or_default();
        let meta = ingress.object.meta();
        if ingress_class::is_ours(&meta.annotations, &spec, &classes) {
            desired.add_ingress(meta, &spec);
        }
    }
    let gateways = list_gateway_api(cache, Resource::GATEWAYS.plural);
    for gateway in gateways.iter().filter(|gateway| requests_certificates(gateway, "/status/addresses")) {
        let spec = spec::<GatewaySpec>(gateway).unwrap_or_default();
        if is_served(cache, &spec) {
            desired.add_gateway(gateway.object.meta(), &spec);
        }
    }
    desired.0
}

/// Whether the object requests certificates and has addresses.
fn requests_certificates(stored: &Stored, addresses: &str) -> bool {
    let is_annotated = stored.object.meta().annotations.get(TLS_ACME_ANNOTATION).is_some_and(|value| value == "true");
    is_annotated && !list(&stored.to_value(), addresses).is_empty()
}

fn classes(cache: &Cache) -> BTreeMap<String, IngressClassInfo> {
    let read = |stored: &Stored| {
        let meta = stored.object.meta();
        (meta.name.clone(), IngressClassInfo::new(meta, spec::<IngressClassSpec>(stored).as_ref()))
    };
    cache.list(&INGRESS_CLASS, None).iter().map(read).collect()
}

fn is_served(cache: &Cache, gateway: &GatewaySpec) -> bool {
    let kind = cache.catalogue().resource(GROUP, Resource::GATEWAY_CLASSES.plural);
    let class = kind.and_then(|kind| cache.get(kind, None, &gateway.gateway_class_name));
    class
        .and_then(|class| spec::<GatewayClassSpec>(&class))
        .is_some_and(|spec| spec.controller_name == xebec_gateway::CONTROLLER)
}

#[derive(Default)]
struct DesiredCertificates(BTreeMap<SecretName, DesiredCertificate>);

impl DesiredCertificates {
    /// A TLS entry without hosts covers the hosts of the rules.
    fn add_ingress(&mut self, meta: &Meta, spec: &IngressSpec) {
        let of_rules = || spec.rules.iter().flatten().filter_map(|rule| rule.host.clone()).collect();
        for tls in spec.tls.iter().flatten() {
            let hosts = tls.hosts.clone().filter(|hosts| !hosts.is_empty()).unwrap_or_else(of_rules);
            self.add((Resource::INGRESSES, meta), tls.secret_name.as_deref().unwrap_or_default(), &hosts);
        }
    }

    /// Ignores Secrets in other namespaces, which must not be written on the Gateway's behalf.
    fn add_gateway(&mut self, meta: &Meta, spec: &GatewaySpec) {
        let is_local_secret = |reference: &&Reference| {
            let is_same_namespace = reference.namespace.is_none() || reference.namespace == meta.namespace;
            is_same_namespace
                && reference.group.is_empty()
                && reference.kind.as_deref().is_none_or(|kind| kind == "Secret")
        };
        for listener in spec.listeners.iter().filter(|listener| listener.terminates_tls()) {
            let Listener { hostname, tls, .. } = listener;
            for reference in tls.certificate_refs.iter().filter(is_local_secret) {
                self.add((Resource::GATEWAYS, meta), &reference.name, std::slice::from_ref(hostname));
            }
        }
    }

    fn add(&mut self, (resource, meta): (Resource, &Meta), secret: &str, hosts: &[String]) {
        let hosts: Vec<String> =
            hosts.iter().filter(|host| !host.is_empty()).map(|host| host.to_ascii_lowercase()).collect();
        if secret.is_empty() || hosts.is_empty() {
            return;
        }
        let namespace = meta.namespace.clone().unwrap_or_default();
        let requester = (ObjectRef::new(resource, &namespace, &meta.name), meta.uid.clone());
        let new = || DesiredCertificate { hosts: BTreeSet::new(), requester };
        self.0.entry((namespace, secret.to_owned())).or_insert_with(new).hosts.extend(hosts);
    }
}
