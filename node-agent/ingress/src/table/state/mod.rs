//! Caches the API objects that affect ingress traffic and builds routing tables from them.

mod resolve;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use ipnetwork::IpNetwork;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::api::networking::v1::{IngressClassSpec, IngressSpec};
use xebec_gateway::hosts::{CLUSTER_RANGES, OwnerRecord};
use xebec_gateway::{RouteKind, ports};
use xebec_model::networking::ingress_class::{self, IngressClassInfo};
use xebec_model::settings::security_settings::Protection;
use xebec_model::{Meta, Object, SpecOf};

use super::backends::{Service, Slice, Slices, is_referenced};
use super::certificates::{self, Certificates};
use super::gateways::{GatewayObjects, Gateways};
use super::ownership::{HostAccess, Ownership};
use super::passwords::Passwords;
use super::routes::{Ingress, Routes};
use super::settings::Settings;
use super::{Owner, OwnerKind, Problem, Table};

/// The namespace and name of an object. The namespace is empty for cluster-scoped objects.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name {
    pub namespace: String,
    pub name: String,
}

impl Name {
    pub fn new(namespace: &str, name: &str) -> Name {
        Name { namespace: namespace.to_owned(), name: name.to_owned() }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// The kinds of objects that the proxy watches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WatchedKind {
    /// Determines which Ingresses this proxy serves.
    IngressClass,
    Ingress,
    Service,
    EndpointSlice,
    /// Certificates and passwords. Only those in [`IngressState::secrets`] are needed.
    Secret,
    /// Determines which Gateways this proxy serves.
    GatewayClass,
    Gateway,
    Route(RouteKind),
    /// Permits cross-namespace references.
    ReferenceGrant,
    /// Determines which Services require TLS.
    BackendTlsPolicy,
    /// Provides the labels by which Gateways select routes.
    Namespace,
    /// The ConfigMap with ACME challenge responses.
    Answers,
    /// The ConfigMap with the proxy's settings, such as trusted proxies.
    Settings,
    /// The ConfigMap that selects which protections are enforced.
    Security,
    /// The ConfigMap with host owners and the cluster's address ranges.
    Hosts,
}

impl WatchedKind {
    /// The Gateway API kinds, and the kinds that only they need.
    pub const GATEWAYS: [WatchedKind; 10] = [
        WatchedKind::GatewayClass,
        WatchedKind::Gateway,
        WatchedKind::Route(RouteKind::Http),
        WatchedKind::Route(RouteKind::Grpc),
        WatchedKind::Route(RouteKind::Tls),
        WatchedKind::Route(RouteKind::Tcp),
        WatchedKind::Route(RouteKind::Udp),
        WatchedKind::ReferenceGrant,
        WatchedKind::BackendTlsPolicy,
        WatchedKind::Namespace,
    ];

    /// Whether the kind affects only the backends of Services.
    const fn affects_only_backends(self) -> bool {
        matches!(self, WatchedKind::Service | WatchedKind::EndpointSlice)
    }

    /// Returns the API group and the plural resource name.
    pub const fn resource(self) -> (&'static str, &'static str) {
        match self {
            WatchedKind::IngressClass => ("networking.k8s.io", "ingressclasses"),
            WatchedKind::Ingress => ("networking.k8s.io", "ingresses"),
            WatchedKind::Service => ("", "services"),
            WatchedKind::EndpointSlice => ("discovery.k8s.io", "endpointslices"),
            WatchedKind::Secret => ("", "secrets"),
            WatchedKind::GatewayClass => (xebec_gateway::GROUP, "gatewayclasses"),
            WatchedKind::Gateway => (xebec_gateway::GROUP, "gateways"),
            WatchedKind::Route(kind) => (xebec_gateway::GROUP, kind.plural()),
            WatchedKind::ReferenceGrant => (xebec_gateway::GROUP, "referencegrants"),
            WatchedKind::BackendTlsPolicy => (xebec_gateway::GROUP, "backendtlspolicies"),
            WatchedKind::Namespace => ("", "namespaces"),
            WatchedKind::Answers | WatchedKind::Settings | WatchedKind::Security | WatchedKind::Hosts => {
                ("", "configmaps")
            }
        }
    }

    /// Returns the equivalent API versions, newest first. A cluster may serve only an older one.
    pub const fn versions(self) -> &'static [&'static str] {
        match self {
            WatchedKind::ReferenceGrant => &["v1", "v1beta1"],
            WatchedKind::BackendTlsPolicy => &["v1", "v1alpha3"],
            WatchedKind::Route(RouteKind::Tls) => &["v1", "v1alpha3", "v1alpha2"],
            WatchedKind::Route(RouteKind::Tcp | RouteKind::Udp) => &["v1", "v1alpha2"],
            _ => &["v1"],
        }
    }
}

/// The cached API objects and the parts of the table last built from them.
#[derive(Default)]
pub struct IngressState {
    classes: BTreeMap<String, IngressClassInfo>,
    ingresses: BTreeMap<Name, Ingress>,
    services: BTreeMap<Name, Service>,
    slices: Slices,
    secrets: BTreeMap<Name, certificates::CertificateResult>,
    /// The same Secrets read as passwords, except those that hold a TLS key.
    passwords: Arc<BTreeMap<Name, Passwords>>,
    gateway_objects: GatewayObjects,
    /// The proxy ports that the Services of Gateways target. Other Services have no entry.
    target_ports: BTreeMap<Name, Vec<ports::TargetPort>>,
    /// ACME challenge responses by token.
    acme_responses: Arc<BTreeMap<String, String>>,
    settings: Arc<Settings>,
    settings_problems: Vec<Problem>,
    /// The `data` of the security settings.
    security: BTreeMap<String, String>,
    host_record: OwnerRecord,
    cluster_ranges: Vec<IpNetwork>,
    /// `None` after a change that may affect host ownership.
    ownership: Option<Ownership>,
    /// The host access rules that `routes` and `gateways` were built with.
    access: HostAccess,
    /// The namespaces whose Services the last table's destinations depend on.
    watched_namespaces: BTreeSet<String>,
    /// `None` after an Ingress or IngressClass has changed.
    routes: Option<Arc<Routes>>,
    /// `None` after a Gateway API object has changed.
    gateways: Option<Arc<Gateways>>,
    /// `None` after a Secret has changed.
    certificates: Option<CertificateCheck>,
    /// Whether the last table reflects all changes, except possibly those to the Services in `touched`.
    is_table_current: bool,
    changed_services: BTreeSet<Name>,
}

/// The cached result of validating certificates.
struct CertificateCheck {
    /// The routes and Gateways that the result was computed for.
    inputs: (Arc<Routes>, Arc<Gateways>),
    certificates: Arc<Certificates>,
    problems: Vec<Problem>,
}

impl IngressState {
    /// Adds or updates an object. Returns whether it could be decoded; if not, it is treated as deleted.
    pub fn set(&mut self, source: WatchedKind, name: &Name, json: Bytes) -> bool {
        self.is_table_current &= source.affects_only_backends();
        let is_decoded = self.read(source, name, json).is_some();
        if !is_decoded {
            self.remove(source, name);
        }
        is_decoded
    }

    fn read(&mut self, source: WatchedKind, name: &Name, json: Bytes) -> Option<()> {
        let object = Object::from_stored_with_info(json).ok()?;
        match source {
            WatchedKind::IngressClass => {
                let spec = object.decode::<SpecOf<IngressClassSpec>>().ok()?.spec;
                self.classes.insert(name.name.clone(), IngressClassInfo::new(object.meta(), spec.as_ref()));
                self.routes = None;
            }
            WatchedKind::Ingress => {
                let spec = object.decode::<SpecOf<IngressSpec>>().ok()?.spec.unwrap_or_default();
                let ingress = Ingress::new(name, object.meta(), spec);
                // Ignore status updates, which happen whenever nodes are added or removed.
                if self.ingresses.get(name) != Some(&ingress) {
                    self.ingresses.insert(name.clone(), ingress);
                    (self.routes, self.ownership) = (None, None);
                }
            }
            WatchedKind::Service => {
                let spec = &object.service()?.spec;
                // Check before the update, which may remove the Service's opt-in for other namespaces.
                self.is_table_current &= !self.affects_destinations(name);
                self.services.insert(name.clone(), Service::new(object.meta(), spec));
                self.changed_services.insert(name.clone());
                self.set_target_ports(name, ports::target_ports(object.meta(), spec));
            }
            WatchedKind::EndpointSlice => {
                let slice = Slice::new(object.meta(), object.endpoint_slice()?);
                self.changed_services.extend(self.slices.set(name, slice));
            }
            WatchedKind::Secret => {
                let secret = object.decode::<Secret>().ok()?;
                self.secrets.insert(name.clone(), certificates::read(&secret));
                self.certificates = None;
                let data = secret.data.unwrap_or_default();
                let passwords = Arc::make_mut(&mut self.passwords);
                if data.contains_key("tls.key") {
                    passwords.remove(name);
                } else {
                    passwords.insert(name.clone(), Passwords::new(data));
                }
            }
            WatchedKind::Answers | WatchedKind::Settings | WatchedKind::Security | WatchedKind::Hosts => {
                let data = object.decode::<ConfigMap>().ok()?.data.unwrap_or_default();
                self.set_config_map(source, object.meta(), data);
            }
            other => {
                if self.gateway_objects.set(other, name, &object)? {
                    (self.gateways, self.ownership) = (None, None);
                }
            }
        }
        Some(())
    }

    fn set_config_map(&mut self, source: WatchedKind, meta: &Meta, data: BTreeMap<String, String>) {
        match source {
            WatchedKind::Answers => self.acme_responses = Arc::new(data),
            WatchedKind::Settings => {
                let (settings, problems) = Settings::read(&meta.uid, &data);
                (self.settings, self.settings_problems) = (Arc::new(settings), problems);
            }
            WatchedKind::Security => (self.security, self.ownership) = (data, None),
            WatchedKind::Hosts => {
                let ranges = meta.annotations.get(CLUSTER_RANGES).into_iter().flat_map(|list| list.split(','));
                self.cluster_ranges = ranges.filter_map(|range| range.trim().parse().ok()).collect();
                (self.host_record, self.gateways, self.ownership) = (data, None, None);
            }
            _ => {}
        }
    }

    /// Removes a deleted object.
    pub fn remove(&mut self, source: WatchedKind, name: &Name) {
        self.is_table_current &= source.affects_only_backends();
        match source {
            WatchedKind::IngressClass => {
                self.classes.remove(&name.name);
                self.routes = None;
            }
            WatchedKind::Ingress => {
                self.ingresses.remove(name);
                (self.routes, self.ownership) = (None, None);
            }
            WatchedKind::Service => {
                self.is_table_current &= !self.affects_destinations(name);
                self.services.remove(name);
                self.changed_services.insert(name.clone());
                self.set_target_ports(name, Vec::new());
            }
            WatchedKind::EndpointSlice => self.changed_services.extend(self.slices.remove(name)),
            WatchedKind::Secret => {
                self.secrets.remove(name);
                self.certificates = None;
                Arc::make_mut(&mut self.passwords).remove(name);
            }
            WatchedKind::Answers => self.acme_responses = Arc::default(),
            WatchedKind::Settings => (self.settings, self.settings_problems) = (Arc::default(), Vec::new()),
            // The leader recreates both. Until then the last values stay in force, so that no protection lapses.
            WatchedKind::Security | WatchedKind::Hosts => {}
            other => {
                if self.gateway_objects.remove(other, name) {
                    (self.gateways, self.ownership) = (None, None);
                }
            }
        }
    }

    /// Drops all Gateway API objects, after the API has been uninstalled.
    pub fn clear_gateways(&mut self) {
        self.gateway_objects = GatewayObjects::default();
        (self.gateways, self.ownership) = (None, None);
        self.is_table_current = false;
    }

    fn set_target_ports(&mut self, name: &Name, target_ports: Vec<ports::TargetPort>) {
        let has_some = !target_ports.is_empty();
        let before = if has_some {
            self.target_ports.insert(name.clone(), target_ports)
        } else {
            self.target_ports.remove(name)
        };
        self.is_table_current &= !has_some && before.is_none();
    }

    /// Whether a new table would differ from the last one. Most pod churn is behind Services that no rule references.
    pub fn has_changed(&mut self) -> bool {
        let (routes, gateways) = (self.routes(), self.gateways());
        let is_used = |service: &Name| {
            [&routes.backend_refs, &gateways.backend_refs].iter().any(|refs| is_referenced(refs, service))
        };
        !self.is_table_current
            || self.changed_services.iter().any(|service| is_used(service) || self.affects_destinations(service))
    }

    /// Returns the Secrets that Ingresses and Gateways reference for certificates and basic authentication.
    pub fn secrets(&mut self) -> BTreeSet<Name> {
        let (routes, gateways) = (self.routes(), self.gateways());
        let gateway_secrets = gateways.secrets.iter().map(|(secret, _)| secret);
        let logins =
            routes.basic_auth.iter().filter(|login| !login.secret.name.is_empty() && !login.is_cross_namespace());
        let password_secrets = logins.map(|login| &login.secret);
        routes.tls.iter().map(|claim| &claim.secret).chain(gateway_secrets).chain(password_secrets).cloned().collect()
    }

    /// Builds the current routing table.
    pub fn table(&mut self) -> Table {
        let (routes, gateways) = (self.routes(), self.gateways());
        let mut backends = self.resolve_backends(&routes, &gateways);
        let mut problems: Vec<Problem> = routes.problems.iter().cloned().chain(backends.problems.drain(..)).collect();
        let is_served = |owner: &Owner| self.is_served(owner, &gateways);
        problems.extend(self.ownership.iter().flat_map(|ownership| ownership.problems(is_served)));
        let (certificates, certificate_problems) = self.certificates(&routes, &gateways);
        problems.extend(certificate_problems);
        problems.extend(self.settings_problems.iter().cloned());
        problems.extend(routes.basic_auth.iter().filter_map(|login| login.problem(&self.passwords)));
        problems.sort();
        problems.dedup();
        self.is_table_current = true;
        self.changed_services.clear();
        let target_ports = self
            .target_ports
            .values()
            .flatten()
            .map(|target| (target.pod_port, (Some(target.gateway.clone()), target.port)));
        let (acme_responses, settings) = (self.acme_responses.clone(), self.settings.clone());
        Table {
            routes,
            backends: backends.ingress_backends,
            destinations: backends.destinations,
            target_ports: target_ports.collect(),
            gateways,
            gateway_backends: backends.gateway_backends,
            certificates,
            acme_responses,
            settings,
            passwords: self.passwords.clone(),
            problems,
        }
    }

    /// Returns the validated certificates. They are cached, because pods change more often than certificates and each
    /// one has to be parsed.
    fn certificates(&mut self, routes: &Arc<Routes>, gateways: &Arc<Gateways>) -> (Arc<Certificates>, Vec<Problem>) {
        let is_same = |cached: &CertificateCheck| {
            Arc::ptr_eq(&cached.inputs.0, routes) && Arc::ptr_eq(&cached.inputs.1, gateways)
        };
        let checked = self.certificates.take().filter(is_same).unwrap_or_else(|| {
            let (certificates, problems) = Certificates::new(routes, &gateways.secrets, &self.secrets);
            CertificateCheck {
                inputs: (routes.clone(), gateways.clone()),
                certificates: Arc::new(certificates),
                problems,
            }
        });
        let checked = self.certificates.insert(checked);
        (checked.certificates.clone(), checked.problems.clone())
    }

    fn is_ours(&self, ingress: &Ingress) -> bool {
        ingress_class::is_ours(&ingress.annotations, &ingress.spec, &self.classes)
    }

    fn is_served(&self, owner: &Owner, gateways: &Gateways) -> bool {
        match owner.kind {
            OwnerKind::Ingress => self.ingresses.get(&owner.name).is_some_and(|ingress| self.is_ours(ingress)),
            OwnerKind::Gateway => self.gateway_objects.is_served(&owner.name),
            OwnerKind::Route(_) | OwnerKind::Settings => gateways.owners.contains(owner),
        }
    }

    /// Recomputes host ownership and discards whatever was built for different owners.
    fn update_ownership(&mut self) {
        let is_enforced = Protection::IngressHosts.is_enforced_in(Some(&self.security));
        let decide = || Ownership::new(self.ingresses.values(), &self.gateway_objects, &self.host_record, is_enforced);
        let access = &self.ownership.get_or_insert_with(decide).access;
        if *access != self.access {
            (self.routes, self.gateways) = (None, None);
        }
        self.access = access.clone();
    }

    fn routes(&mut self) -> Arc<Routes> {
        self.update_ownership();
        let routes = self.routes.take().unwrap_or_else(|| {
            let served_ingresses = self.ingresses.values().filter(|ingress| self.is_ours(ingress));
            Arc::new(Routes::new(served_ingresses.collect(), self.access.clone()))
        });
        self.routes.insert(routes).clone()
    }

    fn gateways(&mut self) -> Arc<Gateways> {
        self.update_ownership();
        let make = || Arc::new(Gateways::new(&self.gateway_objects, self.access.clone(), &self.host_record));
        self.gateways.get_or_insert_with(make).clone()
    }
}
