//! Parses FlowSchemas and matches requests against them.

use serde_json::Value;
use xebec_model::value;

use crate::authn::User;
use crate::request::RequestInfo;

/// How a schema divides its requests into flows (`distinguisherMethod`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Distinguisher {
    /// All requests are one flow.
    None,
    /// A flow for each user.
    User,
    /// A flow for each namespace.
    Namespace,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct FlowSchema {
    pub(super) name: String,
    pub(super) uid: String,
    /// Schemas with lower values are matched first.
    pub(super) precedence: i64,
    pub(super) level: String,
    pub(super) distinguisher: Distinguisher,
    rules: Vec<PolicyRule>,
}

#[derive(Clone, Debug, PartialEq)]
struct PolicyRule {
    subjects: Vec<Subject>,
    resources: Vec<ResourceRule>,
    paths: Vec<NonResourceRule>,
}

#[derive(Clone, Debug, PartialEq)]
enum Subject {
    User(String),
    Group(String),
}

#[derive(Clone, Debug, PartialEq)]
struct ResourceRule {
    verbs: Vec<String>,
    groups: Vec<String>,
    resources: Vec<String>,
    cluster_scope: bool,
    namespaces: Vec<String>,
}

#[derive(Clone, Debug, PartialEq)]
struct NonResourceRule {
    verbs: Vec<String>,
    paths: Vec<String>,
}

impl FlowSchema {
    /// Parses a FlowSchema. Returns `None` if it names no priority level.
    pub(super) fn read(object: &Value) -> Option<FlowSchema> {
        let distinguisher = match value::text(object, "/spec/distinguisherMethod/type") {
            Some("ByUser") => Distinguisher::User,
            Some("ByNamespace") => Distinguisher::Namespace,
            _ => Distinguisher::None,
        };
        Some(FlowSchema {
            name: value::text(object, "/metadata/name")?.to_owned(),
            uid: value::text(object, "/metadata/uid").unwrap_or_default().to_owned(),
            precedence: value::number(object, "/spec/matchingPrecedence").unwrap_or(1_000),
            level: value::text(object, "/spec/priorityLevelConfiguration/name")?.to_owned(),
            distinguisher,
            rules: value::list(object, "/spec/rules").iter().map(PolicyRule::read).collect(),
        })
    }

    /// Whether any rule of the schema matches the request.
    pub(super) fn matches(&self, user: &User, request: &RequestInfo) -> bool {
        self.rules.iter().any(|rule| rule.matches(user, request))
    }

    /// The name of the flow that the request belongs to.
    pub(super) fn flow<'a>(&self, user: &'a User, request: &'a RequestInfo) -> &'a str {
        match self.distinguisher {
            Distinguisher::None => "",
            Distinguisher::User => &user.name,
            Distinguisher::Namespace => request.namespace.as_deref().unwrap_or_default(),
        }
    }
}

fn strings_at(parent: &Value, pointer: &str) -> Vec<String> {
    value::list(parent, pointer).iter().filter_map(Value::as_str).map(str::to_owned).collect()
}

fn matches_any(list: &[String], candidate: &str) -> bool {
    list.iter().any(|pattern| pattern == "*" || pattern == candidate)
}

impl PolicyRule {
    fn read(rule: &Value) -> PolicyRule {
        PolicyRule {
            subjects: value::list(rule, "/subjects").iter().filter_map(Subject::read).collect(),
            resources: value::list(rule, "/resourceRules").iter().map(ResourceRule::read).collect(),
            paths: value::list(rule, "/nonResourceRules").iter().map(NonResourceRule::read).collect(),
        }
    }

    fn matches(&self, user: &User, request: &RequestInfo) -> bool {
        self.subjects.iter().any(|subject| subject.matches(user))
            && match request.is_resource {
                true => self.resources.iter().any(|rule| rule.matches(request)),
                false => self.paths.iter().any(|rule| rule.matches(request)),
            }
    }
}

impl Subject {
    fn read(subject: &Value) -> Option<Subject> {
        let text = |pointer| value::text(subject, pointer);
        match text("/kind")? {
            "User" => text("/user/name").map(|name| Subject::User(name.to_owned())),
            "Group" => text("/group/name").map(|name| Subject::Group(name.to_owned())),
            "ServiceAccount" => {
                let (namespace, name) = (text("/serviceAccount/namespace")?, text("/serviceAccount/name")?);
                Some(match name {
                    "*" => Subject::Group(format!("system:serviceaccounts:{namespace}")),
                    name => Subject::User(format!("system:serviceaccount:{namespace}:{name}")),
                })
            }
            _ => None,
        }
    }

    fn matches(&self, user: &User) -> bool {
        match self {
            Subject::User(name) => name == "*" || *name == user.name,
            Subject::Group(name) => name == "*" || user.in_group(name),
        }
    }
}

impl ResourceRule {
    fn read(rule: &Value) -> ResourceRule {
        ResourceRule {
            verbs: strings_at(rule, "/verbs"),
            groups: strings_at(rule, "/apiGroups"),
            resources: strings_at(rule, "/resources"),
            cluster_scope: rule.get("clusterScope").and_then(Value::as_bool).unwrap_or_default(),
            namespaces: strings_at(rule, "/namespaces"),
        }
    }

    fn matches(&self, request: &RequestInfo) -> bool {
        matches_any(&self.verbs, request.verb)
            && matches_any(&self.groups, &request.group)
            && matches_any(&self.resources, &request.resource_path())
            && match &request.namespace {
                Some(namespace) => matches_any(&self.namespaces, namespace),
                None => self.cluster_scope,
            }
    }
}

impl NonResourceRule {
    fn read(rule: &Value) -> NonResourceRule {
        NonResourceRule { verbs: strings_at(rule, "/verbs"), paths: strings_at(rule, "/nonResourceURLs") }
    }

    fn matches(&self, request: &RequestInfo) -> bool {
        let matches_path = |pattern: &String| match pattern.strip_suffix('*') {
            Some(prefix) => request.path.starts_with(prefix),
            None => *pattern == request.path,
        };
        matches_any(&self.verbs, request.verb) && self.paths.iter().any(matches_path)
    }
}
