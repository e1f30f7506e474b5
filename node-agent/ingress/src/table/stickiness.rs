//! Chooses the pod for a request by its affinity cookie or its `upstream-hash-by` key.

use std::net::SocketAddr;
use std::sync::Arc;

use http::HeaderValue;
use sha2::{Digest, Sha256};

use super::{Options, OwnerKind, Random, Route, Table, Variables};

/// The pod that should get a request, if any, and what is needed to update the client's cookie.
#[derive(Debug, Default)]
pub(crate) struct PodChoice {
    pub(crate) preferred: Option<SocketAddr>,
    /// The pod that the cookie names.
    pinned: Option<SocketAddr>,
    session: Vec<String>,
}

impl PodChoice {
    /// Returns the `Set-Cookie` value, if one is needed, after `pod` responded.
    pub(crate) fn set_cookie(self, route: &Route, pod: SocketAddr, is_secure: bool) -> Option<HeaderValue> {
        route.options.affinity.extend_cookie(self.session, self.pinned, pod, &route.path, is_secure)
    }
}

impl Options {
    pub(crate) fn choose_pod(
        &self,
        variables: Variables<'_>,
        endpoints: &[SocketAddr],
        random: Random<'_>,
    ) -> Option<PodChoice> {
        let Options { affinity, hashing, .. } = self;
        if affinity.is_enabled {
            let session = affinity.sessions(variables.request?).next()?;
            let pinned = affinity.find(variables.request?, endpoints);
            let preferred = pinned.or_else(|| ranked(session.first()?.as_bytes(), endpoints, 0));
            return Some(PodChoice { preferred, pinned, session });
        }
        let key = hashing.key.as_ref()?.fill_unescaped(variables);
        let candidates = hashing.pods_per_key().min(u32::try_from(endpoints.len()).ok()?).max(1);
        Some(PodChoice { preferred: ranked(&key, endpoints, random(candidates) as usize), ..PodChoice::default() })
    }
}

impl Table {
    /// As in ingress-nginx, stickiness belongs to the Service port, so it also holds for other Ingresses that use it.
    /// The route must come from this table.
    pub(crate) fn sticky_options(&self, route: &Route) -> Option<Arc<Options>> {
        if route.options.is_sticky() {
            return Some(route.options.clone());
        }
        let backend = route.backends().next()?.filter(|_| route.owner.kind == OwnerKind::Ingress)?;
        self.routes.sticky_backends.get(&backend).cloned()
    }
}

/// Returns the endpoint at this position in the key's order (rendezvous hashing). All proxies compute the same order,
/// and adding or removing a pod moves only that pod's keys.
fn ranked(key: &[u8], endpoints: &[SocketAddr], position: usize) -> Option<SocketAddr> {
    let keyed = Sha256::new_with_prefix(key);
    let score = |endpoint: &SocketAddr| (keyed.clone().chain_update(endpoint.to_string()).finalize(), *endpoint);
    let mut scored: Vec<_> = endpoints.iter().map(score).collect();
    (position < scored.len()).then(|| scored.select_nth_unstable(position).1.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_pod_takes_its_share_of_keys_and_moves_no_others() {
        let pods: Vec<SocketAddr> = (1..=4).map(|last| ([10, 0, 0, last], 80).into()).collect();
        let keys = (0..1000_u32).map(u32::to_be_bytes);
        let moved: Vec<_> = keys.filter(|key| ranked(key, &pods[..3], 0) != ranked(key, &pods, 0)).collect();
        assert!((200..300).contains(&moved.len()), "{}", moved.len());
        assert!(moved.iter().all(|key| ranked(key, &pods, 0) == Some(pods[3])));
        assert_eq!(ranked(b"", &[], 0), None);
    }
}
