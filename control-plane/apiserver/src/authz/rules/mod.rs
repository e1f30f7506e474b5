//! Pure RBAC logic: finds the roles bound to a user and checks whether one of their rules covers a request.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, PolicyRule, Role, RoleBinding, RoleRef, Subject};

use super::Attributes;
use crate::request::User;

/// The rules of one role, shared by all its bindings.
pub type RoleRules = Arc<[PolicyRule]>;

/// All grants in the cluster, indexed by subject. A binding whose role does not exist grants nothing.
#[derive(Default)]
pub struct Grants {
    cluster: BTreeMap<Identity, Vec<RoleRules>>,
    namespaced: BTreeMap<String, BTreeMap<Identity, Vec<RoleRules>>>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Identity {
    User(String),
    Group(String),
}

/// Roles indexed by namespace and name, for resolving `roleRef`s.
#[derive(Default)]
pub struct Roles {
    namespaced: BTreeMap<(String, String), RoleRules>,
    cluster: BTreeMap<String, RoleRules>,
}

impl Roles {
    pub fn new(roles: Vec<Role>, cluster_roles: Vec<ClusterRole>) -> Self {
        let namespaced = roles.into_iter().filter_map(|role| {
            let key = (role.metadata.namespace?, role.metadata.name?);
            Some((key, role.rules.unwrap_or_default().into()))
        });
        let cluster = cluster_roles
            .into_iter()
            .filter_map(|role| Some((role.metadata.name?, role.rules.unwrap_or_default().into())));
        Self { namespaced: namespaced.collect(), cluster: cluster.collect() }
    }

    /// The role that a binding in this namespace (`None`: a ClusterRoleBinding) refers to.
    pub fn resolve(&self, role: &RoleRef, namespace: Option<&str>) -> Option<RoleRules> {
        match (role.kind.as_str(), namespace) {
            ("ClusterRole", _) => self.cluster.get(&role.name).cloned(),
            ("Role", Some(namespace)) => self.namespaced.get(&(namespace.to_owned(), role.name.clone())).cloned(),
            _ => None,
        }
    }
}

impl Grants {
    /// Resolves all bindings.
    pub fn new(roles: &Roles, bindings: Vec<RoleBinding>, cluster_bindings: Vec<ClusterRoleBinding>) -> Self {
        let mut grants = Self::default();
        for binding in cluster_bindings {
            let Some(rules) = roles.resolve(&binding.role_ref, None) else { continue };
            add(&mut grants.cluster, binding.subjects, None, &rules);
        }
        for binding in bindings {
            let Some(namespace) = binding.metadata.namespace else { continue };
            let Some(rules) = roles.resolve(&binding.role_ref, Some(&namespace)) else { continue };
            let by_identity = grants.namespaced.entry(namespace.clone()).or_default();
            add(by_identity, binding.subjects, Some(&namespace), &rules);
        }
        grants
    }

    /// Whether some rule bound to the caller covers the request.
    pub fn allow(&self, attributes: &Attributes<'_>) -> bool {
        self.rules(attributes.user, attributes.namespace).any(|rule| covers(rule, attributes))
    }

    /// The user's rules in a namespace, or the cluster-wide rules for `None`.
    pub fn rules<'a>(&'a self, user: &User, namespace: Option<&str>) -> impl Iterator<Item = &'a PolicyRule> {
        let identities = identities(user);
        let in_namespace = namespace.and_then(|namespace| self.namespaced.get(namespace));
        let scopes: Vec<_> = std::iter::once(&self.cluster).chain(in_namespace).collect();
        let found = scopes.into_iter().flat_map(move |by_identity| {
            identities.clone().into_iter().filter_map(|identity| by_identity.get(&identity))
        });
        found.flatten().flat_map(|rules| rules.iter())
    }
}

fn identities(user: &User) -> Vec<Identity> {
    let groups = user.groups.iter().cloned().map(Identity::Group);
    std::iter::once(Identity::User(user.name.clone())).chain(groups).collect()
}

fn add(
    by_identity: &mut BTreeMap<Identity, Vec<RoleRules>>,
    subjects: Option<Vec<Subject>>,
    namespace: Option<&str>,
    rules: &RoleRules,
) {
    for subject in subjects.unwrap_or_default() {
        if let Some(identity) = subject_identity(subject, namespace) {
            by_identity.entry(identity).or_default().push(rules.clone());
        }
    }
}

fn subject_identity(subject: Subject, binding_namespace: Option<&str>) -> Option<Identity> {
    match subject.kind.as_str() {
        "User" => Some(Identity::User(subject.name)),
        "Group" => Some(Identity::Group(subject.name)),
        "ServiceAccount" => {
            let namespace =
                subject.namespace.as_deref().filter(|namespace| !namespace.is_empty()).or(binding_namespace)?;
            Some(Identity::User(format!("system:serviceaccount:{namespace}:{}", subject.name)))
        }
        _ => None,
    }
}

/// Whether one rule covers a request.
pub fn covers(rule: &PolicyRule, attributes: &Attributes<'_>) -> bool {
    if !contains_or_wildcard(Some(&rule.verbs), attributes.verb) {
        return false;
    }
    match attributes.path {
        Some(path) => rule.non_resource_urls.iter().flatten().any(|pattern| path_matches(pattern, path)),
        None => {
            contains_or_wildcard(rule.api_groups.as_ref(), attributes.group)
                && resource_matches(rule, attributes.resource, attributes.subresource)
                && name_matches(rule, attributes.name)
        }
    }
}

fn contains_or_wildcard(values: Option<&Vec<String>>, value: &str) -> bool {
    values.is_some_and(|values| values.iter().any(|item| item == "*" || item == value))
}

fn resource_matches(rule: &PolicyRule, resource: &str, subresource: &str) -> bool {
    // An access review may put `resource/subresource` in the resource field, as rules do. The Prometheus Operator does
    // this.
    let combined = resource.split_once('/').filter(|_| subresource.is_empty());
    let (resource, subresource) = combined.unwrap_or((resource, subresource));
    rule.resources.iter().flatten().any(|pattern| match pattern.split_once('/') {
        _ if pattern == "*" => true,
        Some((parent, sub)) => (parent == "*" || parent == resource) && sub == subresource && !subresource.is_empty(),
        None => pattern == resource && subresource.is_empty(),
    })
}

fn name_matches(rule: &PolicyRule, name: Option<&str>) -> bool {
    match rule.resource_names.as_deref() {
        None | Some([]) => true,
        Some(names) => name.is_some_and(|name| names.iter().any(|item| item == name)),
    }
}

fn path_matches(pattern: &str, path: &str) -> bool {
    match pattern.strip_suffix('*') {
        Some(prefix) => path.starts_with(prefix),
        None => pattern == path,
    }
}

#[cfg(test)]
mod tests;
