//! Determines which namespace owns a hostname. The ingress proxy and the ACME client both use this module, so they
//! follow the same rule.
//!
//! A host belongs to the namespace that claimed it first, for as long as an Ingress, Gateway or route in that namespace
//! uses it. Objects do not record when a host was added to them, so a controller records the owners in a ConfigMap.
//! Claims that are not recorded yet are ordered by object age. Every reader applies that step itself, so none has to
//! wait for the controller.
//!
//! The owner of a wildcard owns the hosts that it covers, except those that another namespace claimed earlier.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use k8s_openapi::api::networking::v1::IngressSpec;
use xebec_model::settings::network_settings;
use xebec_model::{Meta, StringMap};

use crate::attach::{RouteCandidate, attach};
use crate::spec::{GatewaySpec, RouteSpec};
use crate::{RouteKind, host, listener};

/// The namespace of the ConfigMap that records the owners.
pub const NAMESPACE: &str = "kube-system";
/// The name of that ConfigMap. Each key is a host, with `_` in place of a wildcard's `*`; the value is the owning
/// namespace.
pub const OWNERS_CONFIG_MAP: &str = "xebec-hosts";
/// Annotation on that ConfigMap: the pod and Service CIDRs, comma-separated.
pub const CLUSTER_RANGES: &str = "xebec.dev/cluster-ranges";
/// Annotation on an Ingress, Gateway or route: other namespaces that may use its hosts, comma-separated, or `*`.
pub const SHARE_WITH: &str = "xebec.dev/share-hosts-with";

const ALIASES: &str = "nginx.ingress.kubernetes.io/server-alias";
const WWW_REDIRECT: &str = "nginx.ingress.kubernetes.io/from-to-www-redirect";

/// The ConfigMap's `data`.
pub type OwnerRecord = BTreeMap<String, String>;

/// Returns the ConfigMap key for a host.
pub fn record_key(host: &str) -> String {
    host.replacen('*', "_", 1)
}

/// A set of namespaces listed in an annotation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Namespaces(BTreeSet<String>);

impl Namespaces {
    /// Parses an annotation: comma-separated names, or `*` for all.
    pub fn from_annotation(annotations: &StringMap, key: &str) -> Self {
        let names = annotations.get(key).into_iter().flat_map(|value| value.split(','));
        Self(names.map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect())
    }

    pub fn contains(&self, namespace: &str) -> bool {
        self.0.contains(namespace) || self.0.contains("*")
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn extend(&mut self, other: &Self) {
        self.0.extend(other.0.iter().cloned());
    }
}

/// The kinds of objects that claim hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClaimantKind {
    /// A Gateway, through its listeners.
    Gateway,
    Ingress,
    /// A Gateway API route.
    Route(RouteKind),
}

/// An object that claims hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claimant {
    pub kind: ClaimantKind,
    pub namespace: String,
    pub name: String,
    pub uid: String,
    /// The creation timestamp, in RFC 3339 format.
    created: String,
    shared_with: Namespaces,
}

impl Claimant {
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

/// Returns the hosts that an Ingress claims, in lowercase: from its rules, server aliases and the `www` redirect, and
/// the exact hosts in `tls` that it routes without naming them in a rule. A certificate alone claims nothing.
pub fn of_ingress(annotations: &StringMap, spec: &IngressSpec) -> BTreeSet<String> {
    let rule_hosts = || spec.rules.iter().flatten().filter_map(|rule| rule.host.as_deref());
    let tls_hosts = spec.tls.iter().flatten().flat_map(|tls| tls.hosts.iter().flatten()).map(String::as_str);
    let tls_hosts = tls_hosts.filter(|host| !host.starts_with('*') && routes_implicitly(spec, host));
    let aliases = annotations.get(ALIASES).into_iter().flat_map(|value| value.split(',')).map(str::trim);
    let mut hosts: BTreeSet<String> =
        rule_hosts().chain(tls_hosts).chain(aliases).map(str::to_ascii_lowercase).collect();
    if annotations.get(WWW_REDIRECT).is_some_and(|value| network_settings::is_true(value)) {
        hosts.extend(rule_hosts().filter_map(|host| www_counterpart(&host.to_ascii_lowercase())));
    }
    hosts.retain(|host| is_host(host));
    hosts
}

/// Whether a wildcard rule, a rule without a host or the default backend of an Ingress without rules routes `host`.
fn routes_implicitly(spec: &IngressSpec, host: &str) -> bool {
    let rules = spec.rules.as_deref().unwrap_or_default();
    if rules.is_empty() {
        return spec.default_backend.is_some();
    }
    let parent = host.split_once('.').map_or("", |(_, parent)| parent);
    let mut patterns = rules.iter().map(|rule| rule.host.as_deref().unwrap_or_default());
    patterns.any(|pattern| pattern.is_empty() || pattern.strip_prefix("*.") == Some(parent))
}

/// Returns the host with `www.` added or removed.
pub fn www_counterpart(host: &str) -> Option<String> {
    let is_exact = !host.is_empty() && !host.starts_with('*');
    is_exact.then(|| host.strip_prefix("www.").map_or_else(|| format!("www.{host}"), str::to_owned))
}

/// Whether `text` is a valid host or wildcard. This also ensures a valid ConfigMap key.
fn is_host(text: &str) -> bool {
    let name = text.strip_prefix("*.").unwrap_or(text);
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-".contains(&byte);
    !name.is_empty() && !name.starts_with('.') && text.len() <= 253 && name.bytes().all(is_allowed)
}

/// One object's claim on one host.
#[derive(Clone, Debug)]
struct Claim<'a> {
    host: String,
    claimant: &'a Claimant,
    /// For a listener, the namespaces of its attached routes. For a route, the namespaces of the Gateways it is
    /// attached to.
    attached: Namespaces,
}

/// All host claims in a cluster.
#[derive(Debug, Default)]
pub struct Claims<'a>(Vec<Claim<'a>>);

impl<'a> Claims<'a> {
    /// Adds an Ingress with its hosts ([`of_ingress`]).
    pub fn add_ingress(&mut self, claimant: &'a Claimant, hosts: &BTreeSet<String>) {
        hosts.iter().for_each(|host| self.add(claimant, host, Namespaces::default()));
    }

    /// Adds all Gateways and routes. `labels` looks up the labels of a namespace.
    pub fn add_gateways<'l>(
        &mut self,
        gateways: &[(&'a Claimant, &GatewaySpec)],
        routes: &[(&'a Claimant, &RouteSpec)],
        labels: &dyn Fn(&str) -> Option<&'l StringMap>,
    ) {
        let validated = gateways.iter().map(|(claimant, spec)| {
            ((&*claimant.namespace, &*claimant.name), (*spec, listener::validate_listeners(spec)))
        });
        let validated: BTreeMap<_, _> = validated.collect();
        let mut route_namespaces: BTreeMap<(&str, &str, usize), Namespaces> = BTreeMap::new();
        for (claimant, spec) in routes {
            let ClaimantKind::Route(kind) = claimant.kind else { continue };
            let labels = || labels(&claimant.namespace);
            let candidate =
                RouteCandidate { kind, namespace: &claimant.namespace, labels: &labels, hostnames: &spec.hostnames };
            let attachments = spec.parent_refs.iter().filter_map(|parent| {
                let (key, (gateway, verdicts)) = validated.get_key_value(&parent.gateway(&claimant.namespace)?)?;
                Some((*key, attach(parent, candidate, (key.0, *gateway), verdicts).ok()?))
            });
            let mut parents = Namespaces::default();
            for ((namespace, name), listeners) in attachments {
                parents.0.insert(namespace.to_owned());
                let keys = listeners.into_iter().map(|index| (namespace, name, index));
                keys.for_each(|key| _ = route_namespaces.entry(key).or_default().0.insert(claimant.namespace.clone()));
            }
            spec.hostnames.iter().for_each(|host| self.add(claimant, host, parents.clone()));
        }
        for (claimant, spec) in gateways {
            for (index, listener) in spec.listeners.iter().enumerate() {
                let attached =
                    route_namespaces.remove(&(&*claimant.namespace, &*claimant.name, index)).unwrap_or_default();
                self.add(claimant, &listener.hostname, attached);
            }
        }
    }

    fn add(&mut self, claimant: &'a Claimant, host: &str, attached: Namespaces) {
        if is_host(host) {
            self.0.push(Claim { host: host.to_ascii_lowercase(), claimant, attached });
        }
    }

    /// Leaves only exact hosts.
    pub fn remove_wildcards(&mut self) {
        self.0.retain(|claim| !claim.host.starts_with('*'));
    }

    /// Determines the owners, and returns them with the rejected claims.
    pub fn resolve(mut self, record: &OwnerRecord) -> (Owners, Vec<Conflict<'a>>) {
        self.0.sort_by_key(|claim| {
            (&claim.claimant.created, claim.claimant.kind, &claim.claimant.namespace, &claim.claimant.name)
        });
        let mut by_host: BTreeMap<&str, Vec<&Claim<'_>>> = BTreeMap::new();
        self.0.iter().for_each(|claim| by_host.entry(&claim.host).or_default().push(claim));
        let is_recorded = |claim: &&Claim<'_>| record.get(&record_key(&claim.host)) == Some(&claim.claimant.namespace);
        let mut owners = Owners::default();
        for claim in self.0.iter().filter(is_recorded) {
            owners.grant(claim, &by_host);
        }
        for claim in &self.0 {
            if owners.conflicting_owner(claim).is_none() {
                owners.grant(claim, &by_host);
            }
        }
        let conflict = |claim: &Claim<'a>| {
            let owner = owners.conflicting_owner(claim)?.claimant.clone();
            Some(Conflict { host: claim.host.clone(), refused: claim.claimant, owner })
        };
        let conflicts = self.0.iter().filter_map(conflict).collect();
        (owners, conflicts)
    }
}

/// A claim on a host that another namespace owns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict<'a> {
    /// The host, as written in the rejected object.
    pub host: String,
    /// The object whose claim is rejected.
    pub refused: &'a Claimant,
    /// The owner's oldest object that claims the host, or a wildcard that covers it.
    pub owner: Claimant,
}

/// The owner of one host or wildcard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostOwner {
    /// The owner's oldest object that claims the host.
    pub claimant: Claimant,
    shared_with: Namespaces,
    /// Namespaces whose routes are attached to a listener for the host.
    routes_from: Namespaces,
    /// A Gateway API wildcard covers any number of labels; an Ingress wildcard covers only one.
    covers_any_depth: bool,
}

impl HostOwner {
    /// Whether Ingresses and Gateways in `namespace` may serve the host and obtain certificates for it.
    pub fn permits(&self, namespace: &str) -> bool {
        self.claimant.namespace == namespace || self.shared_with.contains(namespace)
    }

    /// Whether routes of a namespace may serve the host.
    pub fn permits_route(&self, namespace: &str) -> bool {
        self.permits(namespace) || self.routes_from.contains(namespace)
    }

    fn add(&mut self, claim: &Claim<'_>) {
        if claim.claimant.namespace == self.claimant.namespace {
            self.shared_with.extend(&claim.claimant.shared_with);
            self.covers_any_depth |= claim.claimant.kind != ClaimantKind::Ingress;
            if matches!(claim.claimant.kind, ClaimantKind::Route(_)) {
                self.shared_with.extend(&claim.attached);
            }
        }
    }
}

/// The owners of all hosts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Owners(BTreeMap<String, HostOwner>);

impl Owners {
    /// Returns the owner of a lowercase host or wildcard, falling back to the most specific wildcard that covers it.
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

    /// Iterates over the hosts with their owning namespaces.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(host, owner)| (host.as_str(), owner.claimant.namespace.as_str()))
    }

    fn conflicting_owner(&self, claim: &Claim<'_>) -> Option<&HostOwner> {
        self.of(&claim.host).filter(|owner| match claim.claimant.kind {
            ClaimantKind::Route(_) => !owner.permits_route(&claim.claimant.namespace),
            ClaimantKind::Gateway | ClaimantKind::Ingress => !owner.permits(&claim.claimant.namespace),
        })
    }

    /// Assigns the host to the claim's namespace, unless it already has an owner.
    fn grant(&mut self, claim: &Claim<'_>, by_host: &BTreeMap<&str, Vec<&Claim<'_>>>) {
        if self.0.contains_key(&claim.host) {
            return;
        }
        let mut owner = HostOwner {
            claimant: claim.claimant.clone(),
            shared_with: Namespaces::default(),
            routes_from: Namespaces::default(),
            covers_any_depth: false,
        };
        let claims = by_host.get(claim.host.as_str()).map_or(&[][..], Vec::as_slice);
        claims.iter().for_each(|claim| owner.add(claim));
        for listener in claims.iter().filter(|claim| claim.claimant.kind == ClaimantKind::Gateway) {
            if owner.permits(&listener.claimant.namespace) {
                owner.routes_from.extend(&listener.attached);
            }
        }
        self.0.insert(claim.host.clone(), owner);
    }
}

/// Reorders Gateways, given oldest first, for [`crate::ports::exposures`]. If the namespace that owns a host has a
/// listener for it, Gateways of other namespaces that listen for that host move to the end. Otherwise an old Gateway
/// could push the owner's Gateway off the shared ports by adding such a listener.
pub fn owners_first<T>(gateways: &mut [T], record: &OwnerRecord, view: impl Fn(&T) -> (&str, &GatewaySpec)) {
    let is_owner = |host: &str, namespace: &str| record.get(&record_key(host)).is_some_and(|owner| owner == namespace);
    let mut owned: BTreeSet<String> = BTreeSet::new();
    for (namespace, spec) in gateways.iter().map(&view) {
        let hosts = spec.listeners.iter().map(|listener| &listener.hostname);
        owned.extend(hosts.filter(|host| is_owner(host, namespace)).cloned());
    }
    gateways.sort_by_cached_key(|gateway| {
        let (namespace, spec) = view(gateway);
        spec.listeners
            .iter()
            .any(|listener| owned.contains(&listener.hostname) && !is_owner(&listener.hostname, namespace))
    });
}
