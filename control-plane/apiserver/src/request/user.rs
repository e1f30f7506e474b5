//! A user name and groups: all that authorization and admission know of a caller.

use std::collections::BTreeMap;

/// The group of all authenticated users.
pub const AUTHENTICATED: &str = "system:authenticated";
/// The group of unauthenticated users.
pub const UNAUTHENTICATED: &str = "system:unauthenticated";
/// The user name of a caller without credentials.
pub const ANONYMOUS: &str = "system:anonymous";
/// The superuser group. Only the bootstrap admin's certificate and the masters' internal requests have it.
pub const MASTERS: &str = "system:masters";
/// The user that applies the masters' manifest directories, and the role that permits it.
pub const MANIFESTS: &str = "system:manifests";
/// The user that starts and reverts safe rollouts, and the role that permits it.
pub const SAFE_ROLLOUTS: &str = "system:safe-rollouts";

/// The user that queries metrics servers for autoscalers.
pub const AUTOSCALER: &str = "system:serviceaccount:kube-system:horizontal-pod-autoscaler";

/// Returns the namespace of a ServiceAccount from its user name. Anyone who can write to that namespace can create any
/// number of such users.
pub fn account_namespace(user_name: &str) -> Option<&str> {
    Some(user_name.strip_prefix("system:serviceaccount:")?.split_once(':')?.0)
}

/// An authenticated caller.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct User {
    /// The certificate's common name, the token's user, or the name of an in-process component.
    pub name: String,
    /// Set for users whose name can be reused by another, such as ServiceAccounts.
    pub uid: Option<String>,
    /// The certificate's organizations or the token's groups, plus `system:authenticated`, sorted.
    pub groups: Vec<String>,
    /// Additional attributes, such as the pod that a token is bound to.
    pub extra: BTreeMap<String, Vec<String>>,
}

impl User {
    /// Creates a user with these groups and `system:authenticated`.
    pub fn new(name: impl Into<String>, groups: impl IntoIterator<Item = String>) -> Self {
        let mut groups: Vec<String> = groups.into_iter().collect();
        groups.push(AUTHENTICATED.to_owned());
        groups.sort();
        groups.dedup();
        Self { name: name.into(), uid: None, groups, extra: BTreeMap::new() }
    }

    /// A caller without credentials.
    pub fn anonymous() -> Self {
        let groups = vec![UNAUTHENTICATED.to_owned()];
        Self { name: ANONYMOUS.to_owned(), uid: None, groups, extra: BTreeMap::new() }
    }

    /// The masters themselves, as they maintain default objects and the `kubernetes` Service.
    pub fn api_server() -> Self {
        Self::new("system:apiserver", [MASTERS.to_owned()])
    }

    /// The masters, as they fetch discovery from aggregated API servers.
    pub fn aggregator() -> Self {
        Self::new("system:kube-aggregator", [MASTERS.to_owned()])
    }

    /// The user that queries metrics servers for autoscalers. It has the well-known name that the manifests of those
    /// servers grant read access to.
    pub fn autoscaler() -> Self {
        let groups = ["system:serviceaccounts", "system:serviceaccounts:kube-system"].map(str::to_owned);
        Self::new(AUTOSCALER, groups)
    }

    /// The scheduler, on the leader.
    pub fn scheduler() -> Self {
        Self::new("system:kube-scheduler", [])
    }

    /// The controllers, on the leader.
    pub fn controller_manager() -> Self {
        Self::new("system:kube-controller-manager", [])
    }

    /// The user that applies a master's manifest directory.
    pub fn manifests() -> Self {
        Self::new(MANIFESTS, [])
    }

    /// The agent of a node.
    pub fn node(name: &str) -> Self {
        use xebec_proto::{join, v1::Role};
        Self::new(join::user_name(Role::Agent, name), [join::NODES_GROUP.to_owned()])
    }

    /// Returns the node name if both the user name and the group identify a node.
    pub fn node_name(&self) -> Option<&str> {
        let name = self.name.strip_prefix("system:node:").filter(|name| !name.is_empty())?;
        self.in_group(xebec_proto::join::NODES_GROUP).then_some(name)
    }

    /// The uid of the pod that the caller's token is bound to.
    pub fn pod_uid(&self) -> Option<&str> {
        self.extra.get("authentication.kubernetes.io/pod-uid")?.first().map(String::as_str)
    }

    pub fn in_group(&self, group: &str) -> bool {
        self.groups.iter().any(|member_of| member_of == group)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_identity_requires_both_name_and_group() {
        assert_eq!(User::node("n1").node_name(), Some("n1"));
        assert_eq!(User::new("system:node:n1", []).node_name(), None);
        assert_eq!(User::new("n1", ["system:nodes".to_owned()]).node_name(), None);
        assert_eq!(User::new("system:node:", ["system:nodes".to_owned()]).node_name(), None);
    }

    #[test]
    fn authenticated_group_is_added_once() {
        let user = User::new("jane", [AUTHENTICATED.to_owned(), "dev".to_owned()]);
        assert_eq!(user.groups, ["dev", AUTHENTICATED]);
    }
}
