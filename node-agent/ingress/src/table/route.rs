//! The routing rule type shared by Ingresses and Gateway API routes.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use xebec_gateway::RouteKind;
use xebec_gateway::host::Specificity;

use super::annotations::Options;
use super::filters::Filters;
use super::ingress_path::IngressPath;
use super::paths::Matched;
use super::rewrite::Rewrite;
use super::state::Name;

/// The kinds of objects that configure the proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OwnerKind {
    Ingress,
    Gateway,
    /// A Gateway API route.
    Route(RouteKind),
    /// The ConfigMap with the proxy's settings. It has no rules.
    Settings,
}

impl OwnerKind {
    /// Returns the `apiVersion` and `kind`.
    pub fn names(self) -> (&'static str, &'static str) {
        match self {
            OwnerKind::Ingress => ("networking.k8s.io/v1", "Ingress"),
            OwnerKind::Gateway => ("gateway.networking.k8s.io/v1", "Gateway"),
            OwnerKind::Route(kind) => ("gateway.networking.k8s.io/v1", kind.name()),
            OwnerKind::Settings => ("v1", "ConfigMap"),
        }
    }
}

/// The object that a rule or problem belongs to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Owner {
    pub kind: OwnerKind,
    pub name: Name,
}

impl Owner {
    pub fn ingress(name: &Name) -> Owner {
        Owner { kind: OwnerKind::Ingress, name: name.clone() }
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind.names().1, self.name)
    }
}

/// A routing rule: its backends, and how requests are forwarded to them.
#[derive(Debug)]
pub struct Route {
    /// The object that defines the rule.
    pub owner: Owner,
    /// Access control and timeouts from Ingress annotations. Gateway API routes use only the timeouts.
    pub options: Arc<Options>,
    /// Request timeouts and retries of a Gateway API route.
    pub limits: Limits,
    /// The path prefix of the rule's requests, used as the cookie path.
    pub path: String,
    pub(super) rewrite: Option<Rewrite>,
    /// The rule's filters, before a backend is chosen.
    pub(super) filters: Option<Arc<Filters>>,
    pub(super) weighted_backends: Vec<WeightedBackend>,
    /// The canary of an Ingress.
    pub(super) canary: Option<Canary>,
    pub(crate) ingress_path: IngressPath,
}

/// A backend that gets some of a rule's requests instead of the primary backend.
#[derive(Debug)]
pub(super) struct Canary {
    /// The backend's index.
    pub(super) backend: usize,
    /// The options of the canary Ingress, which select its requests.
    pub(super) options: Arc<Options>,
}

/// Request timeouts and retry policy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// Timeout for all attempts together.
    pub request: Option<Duration>,
    /// Timeout for one attempt.
    pub attempt: Option<Duration>,
    /// If `None`, requests are retried as for an Ingress.
    pub retry: Option<Retry>,
}

/// A retry policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Retry {
    /// Number of retries after the first attempt.
    pub attempts: u32,
    /// Status codes that trigger a retry.
    pub codes: Vec<u16>,
    /// Delay before a retry.
    pub backoff: Duration,
}

/// One of the backends of a rule.
#[derive(Debug)]
pub(super) struct WeightedBackend {
    /// The backend's index, or `None` if it is invalid.
    pub(super) backend: Option<usize>,
    /// Relative to the weights of the rule's other backends.
    pub(super) weight: u32,
    /// The backend's filters combined with the rule's; `None` if there are none.
    pub(super) filters: Option<Arc<Filters>>,
}

/// The rule that matched a request.
#[derive(Debug)]
pub(super) struct RuleMatch<'a> {
    pub(super) route: &'a Arc<Route>,
    pub(super) matched: Matched,
    /// Specificity of the host match; larger is more specific. `None` for a default backend.
    pub(super) specificity: Option<Specificity>,
}

/// Returns a random number less than its argument.
pub type Random<'a> = &'a mut dyn FnMut(u32) -> u32;

impl Route {
    /// Picks a backend at random by weight. Returns `None` if all weights are zero.
    pub(super) fn pick_backend(&self, random: Random<'_>) -> Option<&WeightedBackend> {
        let total = self.weighted_backends.iter().map(|candidate| candidate.weight).fold(0, u32::saturating_add);
        if total == 0 {
            return None;
        }
        let mut random_weight = if self.weighted_backends.len() > 1 { random(total) } else { 0 };
        self.weighted_backends.iter().find(|candidate| {
            let is_picked = random_weight < candidate.weight;
            random_weight = random_weight.saturating_sub(candidate.weight);
            is_picked
        })
    }

    /// Returns the indexes of all backends.
    pub(super) fn backends(&self) -> impl Iterator<Item = Option<usize>> {
        self.weighted_backends.iter().map(|weighted| weighted.backend)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backends_are_picked_by_weight() {
        let weighted =
            |(backend, weight): (usize, u32)| WeightedBackend { backend: Some(backend), weight, filters: None };
        let route = |weights: &[u32]| Route {
            owner: Owner::ingress(&Name::default()),
            options: Arc::default(),
            limits: Limits::default(),
            path: String::new(),
            rewrite: None,
            filters: None,
            weighted_backends: weights.iter().copied().enumerate().map(weighted).collect(),
            canary: None,
            ingress_path: IngressPath::default(),
        };
        let chosen = |weights: &[u32], random_weight: u32| {
            let mut random = |below: u32| {
                assert_eq!(below, weights.iter().sum::<u32>());
                random_weight
            };
            route(weights).pick_backend(&mut random).and_then(|weighted| weighted.backend)
        };
        assert_eq!([0, 1, 2, 3, 4].map(|random_weight| chosen(&[2, 0, 3], random_weight)), [0, 0, 2, 2, 2].map(Some));
        assert_eq!((chosen(&[7], 0), chosen(&[0, 0], 0), chosen(&[], 0)), (Some(0), None, None));
    }
}
