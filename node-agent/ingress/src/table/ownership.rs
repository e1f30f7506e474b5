//! Applies the ownership of hosts ([`xebec_api::hosts`]) to the table, and reports conflicts on both objects.

use std::collections::BTreeSet;
use std::sync::Arc;

use xebec_api::hosts::{Claimant, ClaimantKind, Claims, HostOwner, NAMESPACE, Owners, Record, SHARE_WITH};
use xebec_api::security_settings::Protection;

use super::gateways::GatewayObjects;
use super::problem::Problem;
use super::route::{Kind, Owner};
use super::routes::Ingress;
use super::world::Name;

/// Who may serve which host. Where ownership is not enforced, everybody may serve all.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct HostAccess(Option<Arc<Owners>>);

impl HostAccess {
    pub(super) fn is_enforced(&self) -> bool {
        self.0.is_some()
    }

    pub(super) fn owner(&self, host: &str) -> Option<&HostOwner> {
        self.0.as_ref()?.of(host)
    }

    /// Whether an Ingress or Gateway of this namespace may name the host.
    pub(super) fn permits(&self, host: &str, namespace: &str) -> bool {
        self.owner(host).is_none_or(|owner| owner.permits(namespace))
    }

    /// Whether its wildcards and defaults apply to the host. Those of `kube-system` are the administrator's, and apply to all.
    pub(super) fn permits_default(&self, host: &str, namespace: &str) -> bool {
        namespace == NAMESPACE || self.permits(host, namespace)
    }
}

/// The owners of all hosts at one moment.
pub(super) struct Ownership {
    pub(super) access: HostAccess,
    /// For the object that names a foreign host, and for the owner's.
    conflicts: Vec<[Problem; 2]>,
}

impl Ownership {
    pub(super) fn new<'a>(
        ingresses: impl Iterator<Item = &'a Ingress>,
        gateways: &'a GatewayObjects,
        record: &Record,
        is_enforced: bool,
    ) -> Ownership {
        let mut claims = Claims::default();
        ingresses.for_each(|ingress| claims.add_ingress(&ingress.claimant, &ingress.hosts));
        gateways.add_claims(&mut claims);
        let (owners, mut conflicts) = claims.decide(record);
        // One report for each pair of objects, however many hosts they share.
        let mut pairs = BTreeSet::new();
        conflicts.retain(|conflict| pairs.insert((conflict.refused.to_string(), conflict.owner.to_string())));
        let conflicts = conflicts.iter().map(|one| problems(&one.host, one.refused, &one.owner, is_enforced)).collect();
        Ownership { access: HostAccess(is_enforced.then(|| Arc::new(owners))), conflicts }
    }

    /// The conflicts of objects that this proxy serves.
    pub(super) fn problems(&self, is_served: impl Fn(&Owner) -> bool) -> impl Iterator<Item = Problem> {
        self.conflicts.iter().filter(move |[refused, _]| is_served(&refused.owner)).flatten().cloned()
    }
}

fn problems(host: &str, refused: &Claimant, owner: &Claimant, is_enforced: bool) -> [Problem; 2] {
    let effect = if is_enforced {
        "it is not served for that host".to_owned()
    } else {
        format!("it can take that host's requests; {}", Protection::IngressHosts.hint())
    };
    let share = format!("the annotation {SHARE_WITH}: {}", refused.namespace);
    let taken = format!("{host} belongs to namespace {}, which can share it by {share}", owner.namespace);
    [
        problem(refused, "HostTaken", format!("{taken}. This object names it, and {effect}")),
        problem(owner, "HostContested", format!("{refused} names {host} too, and {effect}. To share it, add {share}")),
    ]
}

fn problem(on: &Claimant, reason: &'static str, message: String) -> Problem {
    let kind = match on.kind {
        ClaimantKind::Gateway => Kind::Gateway,
        ClaimantKind::Ingress => Kind::Ingress,
        ClaimantKind::Route(kind) => Kind::Route(kind),
    };
    Problem { owner: Owner { kind, name: Name::new(&on.namespace, &on.name) }, uid: on.uid.clone(), reason, message }
}
