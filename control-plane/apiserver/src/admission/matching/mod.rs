//! Decides which requests a webhook or policy matches: a pure function of its rules and selectors, and of the request.
//!
//! Rules are checked first, because they cost only a few comparisons; labels are read only if a selector needs them.
//! The semantics follow `admissionregistration.k8s.io/v1`:
//!
//! * A rule lists operations, groups, versions and resources. `*` matches any; for resources, `*` excludes
//!   subresources, `pods/*` matches a resource with all its subresources, and `*/*` matches everything.
//! * With `matchPolicy: Equivalent`, a rule that names another version of the same resource matches too, and the object
//!   must then be converted to that version.
//! * The namespace selector applies to the labels of the object's namespace, or to a Namespace's own labels. Other
//!   cluster-scoped objects always match it.
//! * The object selector matches if either the old or the new object does.

use serde_json::Value;
use xebec_kinds::{Catalogue, Kind};
use xebec_model::selectors::SelectorError;
use xebec_model::{LabelSelector, StringMap, value};

use super::Operation;

const ADMISSION_GROUP: &str = "admissionregistration.k8s.io";

/// The request attributes that rules and selectors match.
pub struct MatchRequest<'a> {
    pub operation: Operation,
    /// The kind, in the version of the request.
    pub kind: &'static Kind,
    /// The subresource as it appears in the path; empty for the object itself.
    pub subresource: &'a str,
    /// `None` for cluster-scoped objects.
    pub namespace: Option<&'a str>,
    pub name: &'a str,
    /// The request's object; `None` for deletions.
    pub object: Option<&'a Value>,
    /// The stored object; `None` for creations.
    pub old: Option<&'a Value>,
    /// Returns the labels of a namespace.
    pub namespaces: &'a (dyn Fn(&str) -> StringMap + Send + Sync),
    /// The known kinds, for finding equivalent versions.
    pub catalogue: &'a Catalogue,
}

impl MatchRequest<'_> {
    /// Whether the request is for a webhook configuration or an admission policy. Webhooks are not called for these, so
    /// that a failing webhook can always be removed.
    pub fn is_configuration(&self) -> bool {
        self.kind.group == ADMISSION_GROUP
    }

    /// Whether the request is for an admission policy or binding. Policies do not apply to these.
    pub fn is_policy(&self) -> bool {
        self.is_configuration() && self.kind.kind.contains("AdmissionPolicy")
    }

    fn is_namespace(&self) -> bool {
        self.kind.group.is_empty() && self.kind.plural == "namespaces"
    }

    /// Returns the labels that the namespace selector is matched against, or `None` if it does not apply.
    fn namespace_labels(&self) -> Option<StringMap> {
        if self.is_namespace() {
            let is_write =
                matches!(self.operation, Operation::Create | Operation::Update) && self.subresource.is_empty();
            let namespace_object = if is_write { self.object } else { self.old.or(self.object) };
            return namespace_object.map(labels);
        }
        self.namespace.map(self.namespaces)
    }

    /// Returns the other served versions and groups of the same resource.
    fn equivalents(&self) -> impl Iterator<Item = &'static Kind> {
        let same = |other: &&'static Kind| *other != self.kind && other.stored() == self.kind.stored();
        self.catalogue.kinds().filter(same)
    }
}

/// The match criteria of a webhook or policy.
#[derive(Clone, Debug)]
pub struct MatchCriteria {
    rules: Vec<ResourceRule>,
    excluded: Vec<ResourceRule>,
    equivalent: bool,
    namespaces: LabelSelector,
    objects: LabelSelector,
}

impl MatchCriteria {
    /// Parses a defaulted entry of `webhooks` in a ValidatingWebhookConfiguration or MutatingWebhookConfiguration.
    pub fn of_webhook(webhook: &Value) -> Result<MatchCriteria, SelectorError> {
        MatchCriteria::read(webhook, "/rules")
    }

    /// Parses a policy's defaulted `spec.matchConstraints`, or a binding's `spec.matchResources`. A binding without
    /// rules matches everything that its policy matches.
    pub fn of_policy(resources: &Value) -> Result<MatchCriteria, SelectorError> {
        let mut criteria = MatchCriteria::read(resources, "/resourceRules")?;
        if criteria.rules.is_empty() {
            criteria.rules.push(ResourceRule::everything());
        }
        Ok(criteria)
    }

    fn read(from: &Value, rules: &str) -> Result<MatchCriteria, SelectorError> {
        let read = |pointer: &str| value::list(from, pointer).iter().map(ResourceRule::read).collect();
        let selector = |field: &str| match from.get(field) {
            None | Some(Value::Null) => Ok(LabelSelector::everything()),
            Some(selector) => LabelSelector::from_json(selector),
        };
        Ok(MatchCriteria {
            rules: read(rules),
            excluded: read("/excludeResourceRules"),
            equivalent: value::text(from, "/matchPolicy") != Some("Exact"),
            namespaces: selector("namespaceSelector")?,
            objects: selector("objectSelector")?,
        })
    }

    /// If the request matches, returns the version to which its objects must be converted.
    pub fn matches(&self, subject: &MatchRequest<'_>) -> Option<&'static Kind> {
        let matched_kind = self.find(&self.rules, subject)?;
        let is_match = self.find(&self.excluded, subject).is_none() && self.namespace(subject) && self.object(subject);
        is_match.then_some(matched_kind)
    }

    /// Whether any request for a resource with this name could match, in any group and version.
    pub(crate) fn may_match(&self, plural: &str) -> bool {
        self.rules.iter().flat_map(|rule| &rule.resources).any(|(resource, _)| resource == "*" || resource == plural)
    }

    /// Returns the version of the resource that one of the rules matches.
    fn find(&self, rules: &[ResourceRule], subject: &MatchRequest<'_>) -> Option<&'static Kind> {
        if rules.iter().any(|rule| rule.matches(subject, subject.kind)) {
            return Some(subject.kind);
        }
        let named = |kind: &&'static Kind| rules.iter().any(|rule| rule.matches(subject, kind));
        let may_have_equivalent = self.equivalent && rules.iter().any(|rule| rule.matches_any_version(subject));
        may_have_equivalent.then(|| subject.equivalents().find(named)).flatten()
    }

    fn namespace(&self, subject: &MatchRequest<'_>) -> bool {
        let selector = &self.namespaces;
        selector.is_everything() || subject.namespace_labels().is_none_or(|labels| selector.matches(&labels))
    }

    fn object(&self, subject: &MatchRequest<'_>) -> bool {
        let selected = |object: Option<&Value>| object.is_some_and(|object| self.selects(object));
        self.objects.is_everything() || selected(subject.object) || selected(subject.old)
    }

    /// An object without metadata, such as exec options, has no labels and never matches.
    fn selects(&self, object: &Value) -> bool {
        object.get("metadata").is_some_and(Value::is_object) && self.objects.matches(&labels(object))
    }
}

/// One resource rule. All of its parts must match.
#[derive(Clone, Debug)]
struct ResourceRule {
    operations: Vec<String>,
    groups: Vec<String>,
    versions: Vec<String>,
    /// Resource and subresource.
    resources: Vec<(String, String)>,
    scope: RuleScope,
    /// The object names; empty means all.
    names: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RuleScope {
    Any,
    Cluster,
    Namespaced,
}

impl ResourceRule {
    fn everything() -> ResourceRule {
        let star = || vec!["*".to_owned()];
        let resources = vec![("*".to_owned(), "*".to_owned())];
        ResourceRule {
            operations: star(),
            groups: star(),
            versions: star(),
            resources,
            scope: RuleScope::Any,
            names: Vec::new(),
        }
    }

    fn read(rule: &Value) -> ResourceRule {
        let values = |pointer: &str| -> Vec<String> {
            value::list(rule, pointer).iter().filter_map(Value::as_str).map(str::to_owned).collect()
        };
        let split = |resource: String| match resource.split_once('/') {
            Some((resource, subresource)) => (resource.to_owned(), subresource.to_owned()),
            None => (resource, String::new()),
        };
        ResourceRule {
            operations: values("/operations"),
            groups: values("/apiGroups"),
            versions: values("/apiVersions"),
            resources: values("/resources").into_iter().map(split).collect(),
            scope: match value::text(rule, "/scope") {
                Some("Cluster") => RuleScope::Cluster,
                Some("Namespaced") => RuleScope::Namespaced,
                _ => RuleScope::Any,
            },
            names: values("/resourceNames"),
        }
    }

    fn matches(&self, subject: &MatchRequest<'_>, kind: &Kind) -> bool {
        contains_or_wildcard(&self.groups, kind.group)
            && contains_or_wildcard(&self.versions, kind.version)
            && self.matches_any_version(subject)
    }

    /// Whether the version-independent parts of the rule match.
    fn matches_any_version(&self, subject: &MatchRequest<'_>) -> bool {
        contains_or_wildcard(&self.operations, subject.operation.as_str())
            && self.resource(subject.kind.plural, subject.subresource)
            && self.in_scope(subject)
            && (self.names.is_empty() || self.names.iter().any(|name| name == subject.name))
    }

    fn resource(&self, plural: &str, subresource: &str) -> bool {
        let is = |pattern: &str, actual: &str| pattern == "*" || pattern == actual;
        self.resources.iter().any(|(resource, part)| is(resource, plural) && is(part, subresource))
    }

    /// A Namespace is cluster-scoped, although its path contains a namespace.
    fn in_scope(&self, subject: &MatchRequest<'_>) -> bool {
        let namespaced = subject.namespace.is_some() && !subject.is_namespace();
        match self.scope {
            RuleScope::Any => true,
            RuleScope::Cluster => !namespaced,
            RuleScope::Namespaced => namespaced,
        }
    }
}

fn contains_or_wildcard(values: &[String], actual: &str) -> bool {
    values.iter().any(|pattern| pattern == "*" || pattern == actual)
}

fn labels(object: &Value) -> StringMap {
    let text = |(key, label): (&String, &Value)| Some((key.clone(), label.as_str()?.to_owned()));
    value::entries(object, "/metadata/labels").filter_map(text).collect()
}

#[cfg(test)]
mod tests;
