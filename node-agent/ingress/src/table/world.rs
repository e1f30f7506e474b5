//! What the API says, as far as requests from outside are concerned.

mod resolve;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use ipnetwork::IpNetwork;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::api::networking::v1::{IngressClassSpec, IngressSpec};
use xebec_api::gateway::{self, RouteKind, ports};
use xebec_api::hosts::{CLUSTER_RANGES, Record};
use xebec_api::ingress_class::{self, Class};
use xebec_api::security_settings::Protection;
use xebec_api::{Meta, Object, SpecOf};

use super::backends::{Service, Slice, Slices, is_wanted};
use super::certificates::{self, Certificates};
use super::gateways::{GatewayObjects, Gateways};
use super::ownership::{HostAccess, Ownership};
use super::passwords::Passwords;
use super::routes::{Ingress, Routes};
use super::settings::Settings;
use super::{Kind, Owner, Problem, Table};

/// An object's namespace, empty for what is in none, and its name.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name {
    /// The namespace.
    pub namespace: String,
    /// The name.
    pub name: String,
}

impl Name {
    /// From its parts.
    pub fn new(namespace: &str, name: &str) -> Name {
        Name { namespace: namespace.to_owned(), name: name.to_owned() }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// A kind that says something about requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// Whose Ingresses are ours.
    IngressClass,
    /// Hosts and paths.
    Ingress,
    /// Ports.
    Service,
    /// Pods.
    EndpointSlice,
    /// Certificates. Only [`World::secrets`] are of interest.
    Secret,
    /// Whose Gateways are ours.
    GatewayClass,
    /// Ports and hosts.
    Gateway,
    /// Hosts and paths.
    Route(RouteKind),
    /// What may be named from other namespaces.
    ReferenceGrant,
    /// Which Services want TLS.
    BackendTlsPolicy,
    /// Labels, by which Gateways choose routes.
    Namespace,
    /// What to tell certificate authorities. Only one ConfigMap is of interest.
    Answers,
    /// Who is in front of the proxy, and more. Only one ConfigMap is of interest.
    Settings,
    /// Which protections are enforced. Only one ConfigMap is of interest.
    Security,
    /// The owners of hosts, and the cluster's address ranges. Only one ConfigMap is of interest.
    Hosts,
}

impl Source {
    /// The kinds of the Gateway API, and those that matter only to it.
    pub const GATEWAYS: [Source; 10] = [
        Source::GatewayClass,
        Source::Gateway,
        Source::Route(RouteKind::Http),
        Source::Route(RouteKind::Grpc),
        Source::Route(RouteKind::Tls),
        Source::Route(RouteKind::Tcp),
        Source::Route(RouteKind::Udp),
        Source::ReferenceGrant,
        Source::BackendTlsPolicy,
        Source::Namespace,
    ];

    /// Whether it says only who stands behind Services.
    const fn is_of_pods(self) -> bool {
        matches!(self, Source::Service | Source::EndpointSlice)
    }

    /// Group and plural.
    pub const fn resource(self) -> (&'static str, &'static str) {
        match self {
            Source::IngressClass => ("networking.k8s.io", "ingressclasses"),
            Source::Ingress => ("networking.k8s.io", "ingresses"),
            Source::Service => ("", "services"),
            Source::EndpointSlice => ("discovery.k8s.io", "endpointslices"),
            Source::Secret => ("", "secrets"),
            Source::GatewayClass => (gateway::GROUP, "gatewayclasses"),
            Source::Gateway => (gateway::GROUP, "gateways"),
            Source::Route(kind) => (gateway::GROUP, kind.plural()),
            Source::ReferenceGrant => (gateway::GROUP, "referencegrants"),
            Source::BackendTlsPolicy => (gateway::GROUP, "backendtlspolicies"),
            Source::Namespace => ("", "namespaces"),
            Source::Answers | Source::Settings | Source::Security | Source::Hosts => ("", "configmaps"),
        }
    }

    /// The versions that say the same, the newest first: a cluster may have an older one only.
    pub const fn versions(self) -> &'static [&'static str] {
        match self {
            Source::ReferenceGrant => &["v1", "v1beta1"],
            Source::BackendTlsPolicy => &["v1", "v1alpha3"],
            Source::Route(RouteKind::Tls) => &["v1", "v1alpha3", "v1alpha2"],
            Source::Route(RouteKind::Tcp | RouteKind::Udp) => &["v1", "v1alpha2"],
            _ => &["v1"],
        }
    }
}

/// All that was heard, and the routes that were made of it last.
#[derive(Default)]
pub struct World {
    classes: BTreeMap<String, Class>,
    ingresses: BTreeMap<Name, Ingress>,
    services: BTreeMap<Name, Service>,
    slices: Slices,
    secrets: BTreeMap<Name, certificates::CertificateResult>,
    /// The same Secrets, but those with the key of a certificate.
    passwords: Arc<BTreeMap<Name, Passwords>>,
    heard: GatewayObjects,
    /// The ports of the proxy that Services for Gateways lead to. Other Services have none, and are not here.
    target_ports: BTreeMap<Name, Vec<ports::TargetPort>>,
    /// By token.
    answers: Arc<BTreeMap<String, String>>,
    settings: Arc<Settings>,
    /// What is wrong with the settings.
    settings_problems: Vec<Problem>,
    /// The `data` of the security settings.
    security: BTreeMap<String, String>,
    host_record: Record,
    cluster_ranges: Vec<IpNetwork>,
    /// None since something has changed that may name a host.
    ownership: Option<Ownership>,
    /// What `routes` and `gateways` were made with.
    access: HostAccess,
    /// The namespaces whose Services the last table's destinations depend on.
    watched_namespaces: BTreeSet<String>,
    /// None since an Ingress or a class has changed.
    routes: Option<Arc<Routes>>,
    /// None since something of the Gateway API has changed.
    gateways: Option<Arc<Gateways>>,
    /// None since a Secret has changed.
    certificates: Option<CertificateCheck>,
    /// The last table has all that was heard, but perhaps of the Services in `touched`.
    is_told: bool,
    touched: BTreeSet<Name>,
}

/// What was found when certificates were looked into.
struct CertificateCheck {
    /// Who names them.
    by: (Arc<Routes>, Arc<Gateways>),
    certificates: Arc<Certificates>,
    problems: Vec<Problem>,
}

impl World {
    /// An object is there, or has changed. Says whether it could be read; if not, it counts as gone.
    pub fn set(&mut self, source: Source, name: &Name, json: Bytes) -> bool {
        self.is_told &= source.is_of_pods();
        let is_read = self.read(source, name, json).is_some();
        if !is_read {
            self.remove(source, name);
        }
        is_read
    }

    fn read(&mut self, source: Source, name: &Name, json: Bytes) -> Option<()> {
        let object = Object::from_stored_with_facts(json).ok()?;
        match source {
            Source::IngressClass => {
                let spec = object.decode::<SpecOf<IngressClassSpec>>().ok()?.spec;
                self.classes.insert(name.name.clone(), Class::new(object.meta(), spec.as_ref()));
                self.routes = None;
            }
            Source::Ingress => {
                let spec = object.decode::<SpecOf<IngressSpec>>().ok()?.spec.unwrap_or_default();
                let ingress = Ingress::new(name, object.meta(), spec);
                // Its status changes as nodes come and go.
                if self.ingresses.get(name) != Some(&ingress) {
                    self.ingresses.insert(name.clone(), ingress);
                    (self.routes, self.ownership) = (None, None);
                }
            }
            Source::Service => {
                let spec = &object.service()?.spec;
                // Afterwards nothing shows that it allowed other namespaces.
                self.is_told &= !self.affects_destinations(name);
                self.services.insert(name.clone(), Service::new(object.meta(), spec));
                self.touched.insert(name.clone());
                self.set_target_ports(name, ports::target_ports(object.meta(), spec));
            }
            Source::EndpointSlice => {
                let slice = Slice::new(object.meta(), object.endpoint_slice()?);
                self.touched.extend(self.slices.set(name, slice));
            }
            Source::Secret => {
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
            Source::Answers | Source::Settings | Source::Security | Source::Hosts => {
                let data = object.decode::<ConfigMap>().ok()?.data.unwrap_or_default();
                self.set_config_map(source, object.meta(), data);
            }
            other => {
                if self.heard.set(other, name, &object)? {
                    (self.gateways, self.ownership) = (None, None);
                }
            }
        }
        Some(())
    }

    fn set_config_map(&mut self, source: Source, meta: &Meta, data: BTreeMap<String, String>) {
        match source {
            Source::Answers => self.answers = Arc::new(data),
            Source::Settings => {
                let (settings, problems) = Settings::read(&meta.uid, &data);
                (self.settings, self.settings_problems) = (Arc::new(settings), problems);
            }
            Source::Security => (self.security, self.ownership) = (data, None),
            Source::Hosts => {
                let ranges = meta.annotations.get(CLUSTER_RANGES).into_iter().flat_map(|all| all.split(','));
                self.cluster_ranges = ranges.filter_map(|range| range.trim().parse().ok()).collect();
                (self.host_record, self.gateways, self.ownership) = (data, None, None);
            }
            _ => {}
        }
    }

    /// An object is gone.
    pub fn remove(&mut self, source: Source, name: &Name) {
        self.is_told &= source.is_of_pods();
        match source {
            Source::IngressClass => {
                self.classes.remove(&name.name);
                self.routes = None;
            }
            Source::Ingress => {
                self.ingresses.remove(name);
                (self.routes, self.ownership) = (None, None);
            }
            Source::Service => {
                self.is_told &= !self.affects_destinations(name);
                self.services.remove(name);
                self.touched.insert(name.clone());
                self.set_target_ports(name, Vec::new());
            }
            Source::EndpointSlice => self.touched.extend(self.slices.remove(name)),
            Source::Secret => {
                self.secrets.remove(name);
                self.certificates = None;
                Arc::make_mut(&mut self.passwords).remove(name);
            }
            Source::Answers => self.answers = Arc::default(),
            Source::Settings => (self.settings, self.settings_problems) = (Arc::default(), Vec::new()),
            // The leader creates both again. Until then no protection lapses.
            Source::Security | Source::Hosts => {}
            other => {
                if self.heard.remove(other, name) {
                    (self.gateways, self.ownership) = (None, None);
                }
            }
        }
    }

    /// There are no kinds of the Gateway API any more.
    pub fn forget_gateways(&mut self) {
        self.heard = GatewayObjects::default();
        (self.gateways, self.ownership) = (None, None);
        self.is_told = false;
    }

    fn set_target_ports(&mut self, name: &Name, target_ports: Vec<ports::TargetPort>) {
        let has_some = !target_ports.is_empty();
        let before = if has_some {
            self.target_ports.insert(name.clone(), target_ports)
        } else {
            self.target_ports.remove(name)
        };
        self.is_told &= !has_some && before.is_none();
    }

    /// Whether a table would be another one than the last. Most pods of a cluster come and go behind Services that no rule names.
    pub fn has_changed(&mut self) -> bool {
        let (routes, gateways) = (self.routes(), self.gateways());
        let is_named = |service: &Name| [&routes.wanted, &gateways.wanted].iter().any(|all| is_wanted(all, service));
        !self.is_told || self.touched.iter().any(|service| is_named(service) || self.affects_destinations(service))
    }

    /// The Secrets that Ingresses and Gateways name for their certificates and logins.
    pub fn secrets(&mut self) -> BTreeSet<Name> {
        let (routes, gateways) = (self.routes(), self.gateways());
        let of_gateways = gateways.secrets.iter().map(|(secret, _)| secret);
        let logins = routes.logins.iter().filter(|login| !login.secret.name.is_empty() && !login.is_of_others());
        let of_logins = logins.map(|login| &login.secret);
        routes.tls.iter().map(|claim| &claim.secret).chain(of_gateways).chain(of_logins).cloned().collect()
    }

    /// Who gets a request now.
    pub fn table(&mut self) -> Table {
        let (routes, gateways) = (self.routes(), self.gateways());
        let mut backends = self.resolve_backends(&routes, &gateways);
        let mut problems: Vec<Problem> = routes.problems.iter().cloned().chain(backends.problems.drain(..)).collect();
        let is_served = |owner: &Owner| self.is_served(owner, &gateways);
        problems.extend(self.ownership.iter().flat_map(|ownership| ownership.problems(is_served)));
        let (certificates, more) = self.certificates(&routes, &gateways);
        problems.extend(more);
        problems.extend(self.settings_problems.iter().cloned());
        problems.extend(routes.logins.iter().filter_map(|login| login.problem(&self.passwords)));
        problems.sort();
        problems.dedup();
        self.is_told = true;
        self.touched.clear();
        let target_ports = self
            .target_ports
            .values()
            .flatten()
            .map(|target| (target.pod_port, (Some(target.gateway.clone()), target.port)));
        let (answers, settings) = (self.answers.clone(), self.settings.clone());
        Table {
            routes,
            backends: backends.of_ingresses,
            destinations: backends.destinations,
            target_ports: target_ports.collect(),
            gateways,
            of_gateways: backends.of_gateways,
            certificates,
            answers,
            settings,
            passwords: self.passwords.clone(),
            problems,
        }
    }

    /// Pods come and go more often than these, and each is looked into.
    fn certificates(&mut self, routes: &Arc<Routes>, gateways: &Arc<Gateways>) -> (Arc<Certificates>, Vec<Problem>) {
        let is_same = |made: &CertificateCheck| Arc::ptr_eq(&made.by.0, routes) && Arc::ptr_eq(&made.by.1, gateways);
        let looked = self.certificates.take().filter(is_same).unwrap_or_else(|| {
            let (certificates, problems) = Certificates::new(routes, &gateways.secrets, &self.secrets);
            CertificateCheck { by: (routes.clone(), gateways.clone()), certificates: Arc::new(certificates), problems }
        });
        let looked = self.certificates.insert(looked);
        (looked.certificates.clone(), looked.problems.clone())
    }

    fn is_ours(&self, ingress: &Ingress) -> bool {
        ingress_class::is_ours(&ingress.annotations, &ingress.spec, &self.classes)
    }

    fn is_served(&self, owner: &Owner, gateways: &Gateways) -> bool {
        match owner.kind {
            Kind::Ingress => self.ingresses.get(&owner.name).is_some_and(|ingress| self.is_ours(ingress)),
            Kind::Gateway => self.heard.is_served(&owner.name),
            Kind::Route(_) | Kind::Settings => gateways.owners.contains(owner),
        }
    }

    /// Decides who owns the hosts, and discards what was built for other owners.
    fn update_ownership(&mut self) {
        let is_enforced = Protection::IngressHosts.is_enforced_in(Some(&self.security));
        let decide = || Ownership::new(self.ingresses.values(), &self.heard, &self.host_record, is_enforced);
        let access = &self.ownership.get_or_insert_with(decide).access;
        if *access != self.access {
            (self.routes, self.gateways) = (None, None);
        }
        self.access = access.clone();
    }

    fn routes(&mut self) -> Arc<Routes> {
        self.update_ownership();
        let routes = self.routes.take().unwrap_or_else(|| {
            let ours = self.ingresses.values().filter(|ingress| self.is_ours(ingress));
            Arc::new(Routes::new(ours.collect(), self.access.clone()))
        });
        self.routes.insert(routes).clone()
    }

    fn gateways(&mut self) -> Arc<Gateways> {
        self.update_ownership();
        let make = || Arc::new(Gateways::new(&self.heard, self.access.clone(), &self.host_record));
        self.gateways.get_or_insert_with(make).clone()
    }
}
