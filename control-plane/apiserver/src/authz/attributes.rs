//! The input and the output of an authorizer.

use k8s_openapi::api::rbac::v1::PolicyRule;

use crate::request::{RequestInfo, User};

/// The permissions of a user in a namespace, as far as they can be listed.
#[derive(Clone, Debug, Default)]
pub struct SubjectRules {
    pub rules: Vec<PolicyRule>,
    /// The reason why the list may be incomplete.
    pub incomplete: Option<&'static str>,
}

/// The attributes of a request to authorize. Names, kinds and paths must already be normalized.
#[derive(Clone, Copy, Debug)]
pub struct Attributes<'a> {
    pub user: &'a User,
    /// `get`, `list`, `watch`, `create`, `update`, `patch`, `delete` or `deletecollection`; for paths the HTTP method
    /// in lower case.
    pub verb: &'a str,
    /// The API group; empty for the core group.
    pub group: &'a str,
    /// The plural resource name.
    pub resource: &'a str,
    /// `status`, `log`, …, or empty.
    pub subresource: &'a str,
    /// `None` for cluster-scoped objects and requests over all namespaces.
    pub namespace: Option<&'a str>,
    /// `None` in lists, watches, and creates without a name.
    pub name: Option<&'a str>,
    /// The node to which the field selector of a collection request restricts the objects.
    pub on_node: Option<&'a str>,
    /// Set for non-resource requests, such as `/metrics`. The resource fields are then empty.
    pub path: Option<&'a str>,
}

/// An authorization decision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    Allow,
    /// Denied, or not allowed by any rule.
    Deny {
        /// Appended to [`Attributes::forbidden_message`] in the error. May be empty.
        reason: String,
    },
}

/// Authorizes requests without blocking.
pub trait Authorizer: Send + Sync {
    /// Decides whether the request is allowed.
    fn authorize(&self, attributes: &Attributes<'_>) -> Decision;

    /// Lists the permissions of a user in a namespace, as far as possible.
    fn rules(&self, _user: &User, _namespace: &str) -> SubjectRules {
        SubjectRules { rules: Vec::new(), incomplete: Some("this authorizer does not list its rules") }
    }
}

impl<'a> Attributes<'a> {
    /// Attributes with only a user and a verb.
    pub fn blank(user: &'a User, verb: &'a str) -> Attributes<'a> {
        let (group, resource, subresource) = ("", "", "");
        Attributes { user, verb, group, resource, subresource, namespace: None, name: None, on_node: None, path: None }
    }

    /// The attributes of a parsed request.
    pub fn of(user: &'a User, info: &'a RequestInfo) -> Attributes<'a> {
        let blank = Attributes::blank(user, info.verb);
        if !info.is_resource {
            return Attributes { path: Some(&info.path), ..blank };
        }
        Attributes {
            group: &info.group,
            resource: &info.resource,
            subresource: &info.subresource,
            namespace: info.namespace.as_deref(),
            name: Some(info.name.as_str()).filter(|name| !name.is_empty()),
            ..blank
        }
    }

    /// The message for a denied request, worded as in Kubernetes.
    pub fn forbidden_message(&self) -> String {
        let user = &self.user.name;
        if let Some(path) = self.path {
            return format!("User \"{user}\" cannot {} path \"{path}\"", self.verb);
        }
        let slash = if self.subresource.is_empty() { "" } else { "/" };
        let scope = match self.namespace {
            Some(namespace) => format!("in the namespace \"{namespace}\""),
            None => "at the cluster scope".to_owned(),
        };
        format!(
            "User \"{user}\" cannot {} resource \"{}{slash}{}\" in API group \"{}\" {scope}",
            self.verb, self.resource, self.subresource, self.group
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forbidden_message_names_user_verb_resource_and_scope() {
        let user = User::new("jane", []);
        let mut attrs = Attributes {
            user: &user,
            verb: "get",
            group: "",
            resource: "pods",
            subresource: "log",
            namespace: Some("shop"),
            name: Some("till-0"),
            on_node: None,
            path: None,
        };
        let text = r#"User "jane" cannot get resource "pods/log" in API group "" in the namespace "shop""#;
        assert_eq!(attrs.forbidden_message(), text);
        attrs.namespace = None;
        assert!(attrs.forbidden_message().ends_with("at the cluster scope"));
        attrs.path = Some("/metrics");
        assert_eq!(attrs.forbidden_message(), r#"User "jane" cannot get path "/metrics""#);
    }
}
