//! Which certificates are wanted: by Ingresses and Gateways that say so by an annotation, for the hosts and in the Secrets that they name.
//!
//! Only those of the built-in proxy count, and only once that is reached somewhere: it has to answer the authority.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::networking::v1::{IngressClassSpec, IngressSpec};
use xebec_api::Meta;
use xebec_api::gateway::spec::{ClassSpec, GatewaySpec, Listener, Reference};
use xebec_api::gateway::{self, GROUP};
use xebec_api::ingress_class::{self, Class};
use xebec_api::kinds::{INGRESS, INGRESS_CLASS};
use xebec_api::value::list;
use xebec_controllers::{ObjectRef, Resource};

use super::claims::{custom, spec};
use crate::cache::{Cache, Stored};

/// As for other programs that get certificates by ACME.
const ASKS: &str = "kubernetes.io/tls-acme";

/// Namespace and name of a Secret.
pub(super) type SecretName = (String, String);

/// A certificate that is to be in a Secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DesiredCertificate {
    /// In lower case.
    pub(super) hosts: BTreeSet<String>,
    /// Who hears what becomes of it, with its uid: the first that names the Secret.
    pub(super) by: (ObjectRef, String),
}

/// Everything that is wanted.
pub(super) fn all(cache: &Cache) -> BTreeMap<SecretName, DesiredCertificate> {
    let mut wishes = DesiredCertificates::default();
    let classes = classes(cache);
    for ingress in cache.list(&INGRESS, None).iter().filter(|ingress| asks(ingress, "/status/loadBalancer/ingress")) {
        let spec = spec::<IngressSpec>(ingress).unwrap_or_default();
        let meta = ingress.object.meta();
        if ingress_class::is_ours(&meta.annotations, &spec, &classes) {
            wishes.of_ingress(meta, &spec);
        }
    }
    let gateways = custom(cache, Resource::GATEWAYS.plural);
    for gateway in gateways.iter().filter(|gateway| asks(gateway, "/status/addresses")) {
        let spec = spec::<GatewaySpec>(gateway).unwrap_or_default();
        if is_served(cache, &spec) {
            wishes.of_gateway(gateway.object.meta(), &spec);
        }
    }
    wishes.0
}

/// Whether it wants certificates, and has addresses.
fn asks(stored: &Stored, addresses: &str) -> bool {
    let is_noted = stored.object.meta().annotations.get(ASKS).is_some_and(|value| value == "true");
    is_noted && !list(&stored.to_value(), addresses).is_empty()
}

fn classes(cache: &Cache) -> BTreeMap<String, Class> {
    let read = |stored: &Stored| {
        let meta = stored.object.meta();
        (meta.name.clone(), Class::new(meta, spec::<IngressClassSpec>(stored).as_ref()))
    };
    cache.list(&INGRESS_CLASS, None).iter().map(read).collect()
}

fn is_served(cache: &Cache, gateway: &GatewaySpec) -> bool {
    let kind = cache.catalogue().resource(GROUP, Resource::GATEWAY_CLASSES.plural);
    let class = kind.and_then(|kind| cache.get(kind, None, &gateway.gateway_class_name));
    class.and_then(|class| spec::<ClassSpec>(&class)).is_some_and(|spec| spec.controller_name == gateway::CONTROLLER)
}

#[derive(Default)]
struct DesiredCertificates(BTreeMap<SecretName, DesiredCertificate>);

impl DesiredCertificates {
    /// An entry without hosts is for those of the rules.
    fn of_ingress(&mut self, meta: &Meta, spec: &IngressSpec) {
        let of_rules = || spec.rules.iter().flatten().filter_map(|rule| rule.host.clone()).collect();
        for tls in spec.tls.iter().flatten() {
            let hosts = tls.hosts.clone().filter(|hosts| !hosts.is_empty()).unwrap_or_else(of_rules);
            self.add((Resource::INGRESSES, meta), tls.secret_name.as_deref().unwrap_or_default(), &hosts);
        }
    }

    /// Secrets of other namespaces are not ours to fill.
    fn of_gateway(&mut self, meta: &Meta, spec: &GatewaySpec) {
        let own = |named: &&Reference| {
            let is_here = named.namespace.is_none() || named.namespace == meta.namespace;
            is_here && named.group.is_empty() && named.kind.as_deref().is_none_or(|kind| kind == "Secret")
        };
        for listener in spec.listeners.iter().filter(|listener| listener.ends_tls()) {
            let Listener { hostname, tls, .. } = listener;
            for named in tls.certificate_refs.iter().filter(own) {
                self.add((Resource::GATEWAYS, meta), &named.name, std::slice::from_ref(hostname));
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
        let by = (ObjectRef::new(resource, &namespace, &meta.name), meta.uid.clone());
        let new = || DesiredCertificate { hosts: BTreeSet::new(), by };
        self.0.entry((namespace, secret.to_owned())).or_insert_with(new).hosts.extend(hosts);
    }
}
