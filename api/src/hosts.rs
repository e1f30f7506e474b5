//! Which namespace owns a host name. The proxy and the ACME client both ask here, so they follow one rule.
//!
//! A host belongs to the namespace that claimed it first, for as long as an Ingress, Gateway or route of that namespace names it. Objects
//! do not say when a host was added to them, so a controller records the owners in a ConfigMap. Claims that are not recorded yet are
//! ordered by the age of their objects; every reader applies that step itself, so none has to wait for the controller.
//!
//! The owner of a wildcard owns the hosts that it covers, except those that another namespace had before.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use k8s_openapi::api::networking::v1::IngressSpec;

use crate::gateway::attach::{Applicant, attach};
use crate::gateway::spec::{GatewaySpec, RouteSpec};
use crate::gateway::{RouteKind, host, listener};
use crate::{Meta, StringMap, network_settings};

/// The namespace of the ConfigMap that records the owners.
pub const NAMESPACE: &str = "kube-system";
/// Its name. A key is a host, with `_` for the `*` of a wildcard; the value is the namespace.
pub const RECORD: &str = "xebec-hosts";
/// An annotation of that ConfigMap: the address ranges of pods and Services, separated by commas.
pub const CLUSTER_RANGES: &str = "xebec.dev/cluster-ranges";
/// On an Ingress, Gateway or route: the namespaces that may use its hosts too, separated by commas, or `*`.
pub const SHARE_WITH: &str = "xebec.dev/share-hosts-with";

const ALIASES: &str = "nginx.ingress.kubernetes.io/server-alias";
const WWW_REDIRECT: &str = "nginx.ingress.kubernetes.io/from-to-www-redirect";

/// The ConfigMap's `data`.
pub type Record = BTreeMap<String, String>;

/// The key of a host in the record.
pub fn record_key(host: &str) -> String {
    host.replacen('*', "_", 1)
}

/// A set of namespaces that an annotation lists.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Namespaces(BTreeSet<String>);

impl Namespaces {
    /// Reads an annotation: names separated by commas, or `*` for all.
    pub fn from_annotation(annotations: &StringMap, key: &str) -> Self {
        let names = annotations.get(key).into_iter().flat_map(|value| value.split(','));
        Self(names.map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect())
    }

    /// Whether the namespace is one of them.
    pub fn contains(&self, namespace: &str) -> bool {
        self.0.contains(namespace) || self.0.contains("*")
    }

    /// Whether none is listed.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn extend(&mut self, other: &Self) {
        self.0.extend(other.0.iter().cloned());
    }
}

/// The kinds of objects that name hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClaimantKind {
    /// A Gateway, by its listeners.
    Gateway,
    /// An Ingress.
    Ingress,
    /// A route of the Gateway API.
    Route(RouteKind),
}

/// An object that names hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claimant {
    /// Its kind.
    pub kind: ClaimantKind,
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its uid.
    pub uid: String,
    /// RFC 3339.
    created: String,
    shared_with: Namespaces,
}

impl Claimant {
    /// From the object's metadata.
    pub fn new(kind: ClaimantKind, meta: &Meta) -> Self {
        Self {
            kind,
            namespace: meta.namespace.clone().unwrap_or_default(),
            name: meta.name.clone(),
            uid: meta.uid.clone(),
            created: meta.creation_timestamp.clone().unwrap_or_default(),
            shared_with: Namespaces::from_annotation(&meta.annotations, SHARE_WITH),
        }
    }
}

impl fmt::Display for Claimant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            ClaimantKind::Gateway => "Gateway",
            ClaimantKind::Ingress => "Ingress",
            ClaimantKind::Route(kind) => kind.name(),
        };
        write!(f, "{kind} {}/{}", self.namespace, self.name)
    }
}

/// Every host that an Ingress names, in lower case: in its rules, in `tls`, as an alias, or as the source of a `www` redirect.
pub fn of_ingress(annotations: &StringMap, spec: &IngressSpec) -> BTreeSet<String> {
    let of_rules = || spec.rules.iter().flatten().filter_map(|rule| rule.host.as_deref());
    let of_tls = spec.tls.iter().flatten().flat_map(|tls| tls.hosts.iter().flatten()).map(String::as_str);
    let aliases = annotations.get(ALIASES).into_iter().flat_map(|value| value.split(',')).map(str::trim);
    let mut hosts: BTreeSet<String> = of_rules().chain(of_tls).chain(aliases).map(str::to_ascii_lowercase).collect();
    if annotations.get(WWW_REDIRECT).is_some_and(|value| network_settings::is_true(value)) {
        hosts.extend(of_rules().filter_map(|host| www_counterpart(&host.to_ascii_lowercase())));
    }
    hosts.retain(|host| is_host(host));
    hosts
}

/// The host with `www.` added or removed.
pub fn www_counterpart(host: &str) -> Option<String> {
    let is_exact = !host.is_empty() && !host.starts_with('*');
    is_exact.then(|| host.strip_prefix("www.").map_or_else(|| format!("www.{host}"), str::to_owned))
}

/// Also ensures that the host makes a valid key of a ConfigMap.
fn is_host(text: &str) -> bool {
    let name = text.strip_prefix("*.").unwrap_or(text);
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-".contains(&byte);
    !name.is_empty() && !name.starts_with('.') && text.len() <= 253 && name.bytes().all(is_allowed)
}

/// One host, named by one object.
#[derive(Clone, Debug)]
struct Claim<'a> {
    host: String,
    by: &'a Claimant,
    /// For a listener, the namespaces of the routes attached to it; for a route, those of the Gateways that it is attached to.
    attached: Namespaces,
}

/// All claims of a cluster.
#[derive(Debug, Default)]
pub struct Claims<'a>(Vec<Claim<'a>>);

impl<'a> Claims<'a> {
    /// Adds an Ingress with its hosts ([`of_ingress`]).
    pub fn add_ingress(&mut self, by: &'a Claimant, hosts: &BTreeSet<String>) {
        hosts.iter().for_each(|host| self.add(by, host, Namespaces::default()));
    }

    /// Adds all Gateways and routes. `labels` finds those of a namespace.
    pub fn add_gateways<'l>(
        &mut self,
        gateways: &[(&'a Claimant, &GatewaySpec)],
        routes: &[(&'a Claimant, &RouteSpec)],
        labels: &dyn Fn(&str) -> Option<&'l StringMap>,
    ) {
        let judged = gateways.iter().map(|(by, spec)| ((&*by.namespace, &*by.name), (*spec, listener::judge(spec))));
        let judged: BTreeMap<_, _> = judged.collect();
        let mut of_listeners: BTreeMap<(&str, &str, usize), Namespaces> = BTreeMap::new();
        for (by, spec) in routes {
            let ClaimantKind::Route(kind) = by.kind else { continue };
            let labels = || labels(&by.namespace);
            let applicant = Applicant { kind, namespace: &by.namespace, labels: &labels, hostnames: &spec.hostnames };
            let attachments = spec.parent_refs.iter().filter_map(|parent| {
                let (key, (gateway, verdicts)) = judged.get_key_value(&parent.gateway(&by.namespace)?)?;
                Some((*key, attach(parent, applicant, (key.0, *gateway), verdicts).ok()?))
            });
            let mut parents = Namespaces::default();
            for ((namespace, name), listeners) in attachments {
                parents.0.insert(namespace.to_owned());
                let keys = listeners.into_iter().map(|index| (namespace, name, index));
                keys.for_each(|key| _ = of_listeners.entry(key).or_default().0.insert(by.namespace.clone()));
            }
            spec.hostnames.iter().for_each(|host| self.add(by, host, parents.clone()));
        }
        for (by, spec) in gateways {
            for (index, listener) in spec.listeners.iter().enumerate() {
                let attached = of_listeners.remove(&(&*by.namespace, &*by.name, index)).unwrap_or_default();
                self.add(by, &listener.hostname, attached);
            }
        }
    }

    fn add(&mut self, by: &'a Claimant, host: &str, attached: Namespaces) {
        if is_host(host) {
            self.0.push(Claim { host: host.to_ascii_lowercase(), by, attached });
        }
    }

    /// Leaves only exact hosts.
    pub fn remove_wildcards(&mut self) {
        self.0.retain(|claim| !claim.host.starts_with('*'));
    }

    /// The owners, and the claims that they refuse.
    pub fn decide(mut self, record: &Record) -> (Owners, Vec<Conflict<'a>>) {
        self.0.sort_by_key(|claim| (&claim.by.created, claim.by.kind, &claim.by.namespace, &claim.by.name));
        let mut by_host: BTreeMap<&str, Vec<&Claim<'_>>> = BTreeMap::new();
        self.0.iter().for_each(|claim| by_host.entry(&claim.host).or_default().push(claim));
        let is_recorded = |claim: &&Claim<'_>| record.get(&record_key(&claim.host)) == Some(&claim.by.namespace);
        let mut owners = Owners::default();
        for claim in self.0.iter().filter(is_recorded) {
            owners.grant(claim, &by_host);
        }
        for claim in &self.0 {
            if owners.refusing(claim).is_none() {
                owners.grant(claim, &by_host);
            }
        }
        let conflict = |claim: &Claim<'a>| {
            let owner = owners.refusing(claim)?.claimant.clone();
            Some(Conflict { host: claim.host.clone(), refused: claim.by, owner })
        };
        let conflicts = self.0.iter().filter_map(conflict).collect();
        (owners, conflicts)
    }
}

/// An object names a host that another namespace owns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict<'a> {
    /// The host, as the refused object names it.
    pub host: String,
    /// The object.
    pub refused: &'a Claimant,
    /// The oldest object by which the owner names the host, or a wildcard that covers it.
    pub owner: Claimant,
}

/// The owner of one host or wildcard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostOwner {
    /// The oldest of the owner's objects that name it.
    pub claimant: Claimant,
    shared_with: Namespaces,
    /// Their routes are attached to a listener for it.
    routes_from: Namespaces,
    /// A wildcard of the Gateway API covers any number of labels, that of an Ingress one.
    covers_any_depth: bool,
}

impl HostOwner {
    /// Whether Ingresses and Gateways of a namespace may serve the host and have certificates for it.
    pub fn permits(&self, namespace: &str) -> bool {
        self.claimant.namespace == namespace || self.shared_with.contains(namespace)
    }

    /// Whether routes of a namespace may serve the host.
    pub fn permits_route(&self, namespace: &str) -> bool {
        self.permits(namespace) || self.routes_from.contains(namespace)
    }

    fn add(&mut self, claim: &Claim<'_>) {
        if claim.by.namespace == self.claimant.namespace {
            self.shared_with.extend(&claim.by.shared_with);
            self.covers_any_depth |= claim.by.kind != ClaimantKind::Ingress;
            if matches!(claim.by.kind, ClaimantKind::Route(_)) {
                self.shared_with.extend(&claim.attached);
            }
        }
    }
}

/// The owners of all hosts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Owners(BTreeMap<String, HostOwner>);

impl Owners {
    /// The owner of a host or wildcard in lower case: its own, or that of the closest wildcard that covers it.
    pub fn of(&self, host: &str) -> Option<&HostOwner> {
        if self.0.is_empty() {
            return None;
        }
        // The host itself and the wildcard for its first label come first.
        host::patterns(host).enumerate().find_map(|(distance, pattern)| {
            self.0.get(&*pattern).filter(|owner| distance < 2 || owner.covers_any_depth)
        })
    }

    /// Whether Ingresses and Gateways of a namespace may use a host.
    pub fn permits(&self, host: &str, namespace: &str) -> bool {
        self.of(host).is_none_or(|owner| owner.permits(namespace))
    }

    /// Each host with its namespace.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(host, owner)| (host.as_str(), owner.claimant.namespace.as_str()))
    }

    fn refusing(&self, claim: &Claim<'_>) -> Option<&HostOwner> {
        self.of(&claim.host).filter(|owner| match claim.by.kind {
            ClaimantKind::Route(_) => !owner.permits_route(&claim.by.namespace),
            ClaimantKind::Gateway | ClaimantKind::Ingress => !owner.permits(&claim.by.namespace),
        })
    }

    /// Gives the host to the claim's namespace, unless it has an owner.
    fn grant(&mut self, claim: &Claim<'_>, by_host: &BTreeMap<&str, Vec<&Claim<'_>>>) {
        if self.0.contains_key(&claim.host) {
            return;
        }
        let mut owner = HostOwner {
            claimant: claim.by.clone(),
            shared_with: Namespaces::default(),
            routes_from: Namespaces::default(),
            covers_any_depth: false,
        };
        let claims = by_host.get(claim.host.as_str()).map_or(&[][..], Vec::as_slice);
        claims.iter().for_each(|claim| owner.add(claim));
        for listener in claims.iter().filter(|claim| claim.by.kind == ClaimantKind::Gateway) {
            if owner.permits(&listener.by.namespace) {
                owner.routes_from.extend(&listener.attached);
            }
        }
        self.0.insert(claim.host.clone(), owner);
    }
}

/// Reorders Gateways, given oldest first, for [`crate::gateway::ports::reaches`]: one with a listener for the same host as a Gateway of
/// the host's owner comes last. Otherwise an old Gateway could push the owner's off the shared ports by adding such a listener.
pub fn owners_first<T>(gateways: &mut [T], record: &Record, view: impl Fn(&T) -> (&str, &GatewaySpec)) {
    let is_owner = |host: &str, namespace: &str| record.get(&record_key(host)).is_some_and(|owner| owner == namespace);
    let mut owned: BTreeSet<String> = BTreeSet::new();
    for (namespace, spec) in gateways.iter().map(&view) {
        let hosts = spec.listeners.iter().map(|listener| &listener.hostname);
        owned.extend(hosts.filter(|host| is_owner(host, namespace)).cloned());
    }
    gateways.sort_by_cached_key(|gateway| {
        let (namespace, spec) = view(gateway);
        spec.listeners.iter().any(|one| owned.contains(&one.hostname) && !is_owner(&one.hostname, namespace))
    });
}
