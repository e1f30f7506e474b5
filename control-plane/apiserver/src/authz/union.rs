//! The master's authorizer. A request is allowed if any of its parts allows it.

use std::sync::Arc;

use k8s_openapi::api::rbac::v1::PolicyRule;
use xebec_kinds::kinds::{PERSISTENT_VOLUME, POD, POD_CERTIFICATE_REQUEST, RESOURCE_SLICE, VOLUME_ATTACHMENT};
use xebec_model::value::text;
use xebec_proto::join::MASTERS_GROUP;

use super::node::{self, NodePods};
use super::{Attributes, Authorizer, Decision, Rbac, SubjectRules};
use crate::authz::cluster;
use crate::cache::{Cache, keys};
use crate::request::User;
use crate::request::user::MASTERS;

/// Combines the rules for masters, the node authorizer and RBAC.
pub struct Union {
    rbac: Arc<Rbac>,
    pods: CachedPods,
}

impl Union {
    /// Reads pods and volumes from `cache`.
    pub fn new(cache: Arc<Cache>, rbac: Arc<Rbac>) -> Self {
        Self { rbac, pods: CachedPods { cache } }
    }

    fn allows(&self, attributes: &Attributes<'_>) -> bool {
        let user = attributes.user;
        user.in_group(MASTERS)
            || (user.in_group(MASTERS_GROUP) && is_inter_master_call(attributes))
            || user.node_name().is_some_and(|node| node::allows(node, attributes, &self.pods))
            || self.rbac.allows(attributes)
    }
}

impl Authorizer for Union {
    fn authorize(&self, attributes: &Attributes<'_>) -> Decision {
        if self.allows(attributes) { Decision::Allow } else { Decision::Deny { reason: String::new() } }
    }

    fn rules(&self, user: &User, namespace: &str) -> SubjectRules {
        if user.in_group(MASTERS) {
            return SubjectRules { rules: allow_all_rules().into(), incomplete: None };
        }
        let incomplete_reason =
            user.node_name().map(|_| "the permissions of a node agent depend on the pods on its node");
        SubjectRules { rules: self.rbac.rules(user, Some(namespace)), incomplete: incomplete_reason }
    }
}

/// Rules that allow every verb on every resource and path.
pub(crate) fn allow_all_rules() -> [PolicyRule; 2] {
    let wildcard = || vec!["*".to_owned()];
    let resources = PolicyRule {
        api_groups: Some(wildcard()),
        resources: Some(wildcard()),
        verbs: wildcard(),
        ..Default::default()
    };
    let paths = PolicyRule { non_resource_urls: Some(wildcard()), verbs: wildcard(), ..Default::default() };
    [resources, paths]
}

/// Whether this is a call that one master makes to another, for itself or for a caller that it has already authorized.
/// These must not depend on RBAC, because a master joins before anything else works.
fn is_inter_master_call(attributes: &Attributes<'_>) -> bool {
    attributes.group == cluster::GROUP
        && matches!(
            (attributes.verb, attributes.resource),
            ("get", "status")
                | ("create" | "delete", "members")
                | ("update", "leader" | "secretsencryption")
                | ("list" | "update", "certificates")
                | ("get" | "update", "authorities")
                | ("forward", "volumeoperations")
                // Downloading a snapshot requires a different verb.
                | ("list" | "delete", "snapshots")
        )
}

struct CachedPods {
    cache: Arc<Cache>,
}

impl NodePods for CachedPods {
    fn node_of(&self, namespace: &str, pod: &str) -> Option<Option<String>> {
        let entry = self.cache.entry(&POD, &keys::object(&POD, Some(namespace), pod))?;
        Some(entry.node().map(str::to_owned))
    }

    fn refers(&self, node: &str, plural: &'static str, namespace: &str, name: &str) -> bool {
        self.cache.node_refers(node, plural, namespace, name)
    }

    fn claim_of(&self, volume: &str) -> Option<(String, String)> {
        let volume = self.cache.get(&PERSISTENT_VOLUME, None, volume)?.object;
        let claim = volume.volume()?.claim.as_ref()?;
        Some((claim.namespace.clone(), claim.name.clone()))
    }

    fn kept_on(&self, volume: &str) -> Option<String> {
        self.cache.get(&PERSISTENT_VOLUME, None, volume)?.object.volume()?.kept_on.clone()
    }

    fn attached_to(&self, attachment: &str) -> Option<String> {
        let attachment = self.cache.get(&VOLUME_ATTACHMENT, None, attachment)?.object;
        Some(attachment.attachment()?.node.clone())
    }

    fn listed_on(&self, slice: &str) -> Option<String> {
        let slice = self.cache.get(&RESOURCE_SLICE, None, slice)?.object.to_value();
        text(&slice, "/spec/nodeName").map(str::to_owned)
    }

    fn asked_by(&self, namespace: &str, request: &str) -> Option<String> {
        let request = self.cache.get(&POD_CERTIFICATE_REQUEST, Some(namespace), request)?.object.to_value();
        text(&request, "/spec/nodeName").map(str::to_owned)
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::with_attributes;
    use super::*;

    fn check(request: &str, expect: bool) {
        let cache = Cache::new(crate::cache::Limits::default());
        let union = Union::new(cache.clone(), Arc::new(Rbac::new(cache)));
        let allowed = with_attributes(request, |attrs| union.authorize(attrs) == Decision::Allow);
        assert_eq!(allowed, expect, "{request}");
    }

    #[test]
    fn without_rbac_only_admins_and_nodes_are_allowed() {
        check("admin+system:masters delete core/nodes - n1", true);
        check("admin+system:masters get /metrics", true);
        check("system:node:n1+system:nodes get core/nodes - n1", true);
        check("system:node:n1+system:nodes get core/nodes - n2", false);
        check("system:node:n1 get core/nodes - n1", false);
        check("jane get core/pods shop", false);
    }

    #[test]
    fn master_identity_is_limited_to_inter_master_calls() {
        check("system:master:m2+system:master-servers create cluster.xebec.dev/members", true);
        check("system:master:m2+system:master-servers delete cluster.xebec.dev/members - m3", true);
        check("system:master:m2+system:master-servers update cluster.xebec.dev/leader", true);
        check("system:master:m2+system:master-servers list cluster.xebec.dev/certificates", true);
        check("system:master:m2+system:master-servers update cluster.xebec.dev/certificates - m1/peer", true);
        check("system:master:m2+system:master-servers update cluster.xebec.dev/authorities", true);
        check("system:master:m2+system:master-servers list cluster.xebec.dev/snapshots", true);
        check("system:master:m2+system:master-servers update cluster.xebec.dev/secretsencryption", true);
        check("system:master:m2+system:master-servers create cluster.xebec.dev/snapshots", false);
        check("system:master:m2+system:master-servers get cluster.xebec.dev/status", true);
        check("system:master:m2+system:master-servers create cluster.xebec.dev/tokens", false);
        check("system:master:m2+system:master-servers get core/secrets shop s", false);
    }
}
