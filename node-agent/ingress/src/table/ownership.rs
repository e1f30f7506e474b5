//! Applies host ownership ([`xebec_gateway::hosts`]) to the routing table, and reports conflicts on both objects involved.

use std::collections::BTreeSet;
use std::sync::Arc;

use xebec_gateway::hosts::{
    Claimant, ClaimantKind, Claims, Conflict, HostOwner, NAMESPACE, OwnerRecord, Owners, SHARE_WITH,
};
use xebec_model::settings::security_settings::Protection;

use super::gateways::GatewayObjects;
use super::problem::Problem;
use super::route::{Owner, OwnerKind};
use super::routes::Ingress;
use super::state::Name;

/// Determines which namespaces may serve a host. If ownership is not enforced, every namespace may serve every host.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct HostAccess(Option<Arc<Owners>>);

impl HostAccess {
    pub(super) fn is_enforced(&self) -> bool {
        self.0.is_some()
    }

    pub(super) fn owner(&self, host: &str) -> Option<&HostOwner> {
        self.0.as_ref()?.of(host)
    }

    /// Whether an Ingress or Gateway in this namespace may use the host.
    pub(super) fn permits(&self, host: &str, namespace: &str) -> bool {
        self.owner(host).is_none_or(|owner| owner.permits(namespace))
    }

    /// Whether the namespace's wildcards and defaults apply to the host. Those in `kube-system` belong to the
    /// administrator and apply to all hosts.
    pub(super) fn permits_default(&self, host: &str, namespace: &str) -> bool {
        self.default_filter(host)(namespace)
    }

    /// Like [`Self::permits_default`], for checking many namespaces with one lookup of the host.
    pub(super) fn default_filter(&self, host: &str) -> impl Fn(&str) -> bool {
        let owner = self.owner(host);
        move |namespace| namespace == NAMESPACE || owner.is_none_or(|owner| owner.permits(namespace))
    }
}

/// A snapshot of the owners of all hosts.
pub(super) struct Ownership {
    pub(super) access: HostAccess,
    /// Pairs of problems: one for the object that uses another namespace's host, and one for the owning object.
    conflicts: Vec<[Problem; 2]>,
}

impl Ownership {
    pub(super) fn new<'a>(
        ingresses: impl Iterator<Item = &'a Ingress> + Clone,
        gateways: &'a GatewayObjects,
        record: &OwnerRecord,
        is_enforced: bool,
    ) -> Ownership {
        let mut claims = Claims::default();
        ingresses.clone().for_each(|ingress| claims.add_ingress(&ingress.claimant, &ingress.hosts));
        gateways.add_claims(&mut claims);
        let (owners, mut conflicts) = claims.resolve(record);
        conflicts.extend(ingresses.flat_map(|ingress| certificate_conflicts(ingress, &owners)));
        // Report each pair of objects once, however many hosts they share.
        let mut pairs = BTreeSet::new();
        conflicts.retain(|conflict| pairs.insert((conflict.refused.to_string(), conflict.owner.to_string())));
        let conflicts = conflicts
            .iter()
            .map(|conflict| problems(&conflict.host, conflict.refused, &conflict.owner, is_enforced))
            .collect();
        Ownership { access: HostAccess(is_enforced.then(|| Arc::new(owners))), conflicts }
    }

    /// Returns the conflicts of objects that this proxy serves.
    pub(super) fn problems(&self, is_served: impl Fn(&Owner) -> bool) -> impl Iterator<Item = Problem> {
        self.conflicts.iter().filter(move |[refused, _]| is_served(&refused.owner)).flatten().cloned()
    }
}

/// Returns the hosts in `tls` that belong to another namespace. They are not claims, so resolving does not report them.
fn certificate_conflicts<'a>(ingress: &'a Ingress, owners: &Owners) -> impl Iterator<Item = Conflict<'a>> {
    let hosts = ingress.spec.tls.iter().flatten().flat_map(|tls| tls.hosts.iter().flatten());
    hosts.map(|host| host.to_ascii_lowercase()).filter_map(|host| {
        let owner = owners.of(&host).filter(|owner| !owner.permits(&ingress.name.namespace))?;
        Some(Conflict { host, refused: &ingress.claimant, owner: owner.claimant.clone() })
    })
}

fn problems(host: &str, refused: &Claimant, owner: &Claimant, is_enforced: bool) -> [Problem; 2] {
    let effect = if is_enforced {
        "it is not served for that host".to_owned()
    } else {
        format!("it can take that host's requests; {}", Protection::IngressHosts.hint())
    };
    let share = format!("the annotation {SHARE_WITH}: {}", refused.namespace);
    let conflict_message = format!("{host} belongs to namespace {}, which can share it with {share}", owner.namespace);
    [
        problem(refused, "HostTaken", format!("{conflict_message}. This object uses the host, and {effect}")),
        problem(
            owner,
            "HostContested",
            format!("{refused} also uses {host}, and {effect}. To share the host, add {share}"),
        ),
    ]
}

fn problem(claimant: &Claimant, reason: &'static str, message: String) -> Problem {
    let kind = match claimant.kind {
        ClaimantKind::Gateway => OwnerKind::Gateway,
        ClaimantKind::Ingress => OwnerKind::Ingress,
        ClaimantKind::Route(kind) => OwnerKind::Route(kind),
    };
    Problem {
        owner: Owner { kind, name: Name::new(&claimant.namespace, &claimant.name) },
        uid: claimant.uid.clone(),
        reason,
        message,
    }
}
