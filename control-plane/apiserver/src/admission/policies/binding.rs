//! Compiled admission policies and their bindings.

use std::sync::Arc;

use serde_json::Value;
use xebec_kinds::Kind;
use xebec_kinds::admission::policy::{self, Policy};
use xebec_model::selectors::SelectorError;
use xebec_model::{LabelSelector, value};

use super::params::ParamCache;
use crate::admission::matching::{MatchCriteria, MatchRequest};

pub(super) struct CompiledPolicy {
    pub(super) name: String,
    /// The revision that it was compiled from.
    pub(super) revision: u64,
    pub(super) policy: Policy,
    pub(super) criteria: MatchCriteria,
    /// The `apiVersion` and `kind` of the policy's parameters, if it has any.
    pub(super) param_kind: Option<(String, String)>,
    /// Whether `reinvocationPolicy` is `IfNeeded`: the policy runs again if the object is changed after it ran.
    pub(super) reinvoke_if_needed: bool,
}

impl CompiledPolicy {
    pub(super) fn read(name: &str, revision: u64, object: &Value) -> Result<CompiledPolicy, SelectorError> {
        let spec = &object["spec"];
        let text = |pointer: &str| value::text(spec, pointer).unwrap_or_default().to_owned();
        let has_param_kind = spec.get("paramKind").is_some_and(Value::is_object);
        Ok(CompiledPolicy {
            name: name.to_owned(),
            revision,
            policy: policy::compile(object),
            criteria: MatchCriteria::of_policy(&spec["matchConstraints"])?,
            param_kind: has_param_kind.then(|| (text("/paramKind/apiVersion"), text("/paramKind/kind"))),
            reinvoke_if_needed: text("/reinvocationPolicy") == "IfNeeded",
        })
    }
}

/// A policy and one of its bindings.
pub struct Binding {
    pub(super) name: String,
    pub(super) policy: Arc<CompiledPolicy>,
    criteria: Option<MatchCriteria>,
    pub(super) params: Option<ParamRef>,
    pub(super) actions: ValidationActions,
    pub(super) param_cache: ParamCache,
}

/// The `paramRef` of a binding.
#[derive(Debug)]
pub(super) struct ParamRef {
    pub(super) selection: ParamSelection,
    pub(super) namespace: Option<String>,
    /// Whether the request is allowed if no parameters are found.
    pub(super) allow_missing: bool,
}

#[derive(Debug)]
pub(super) enum ParamSelection {
    Named(String),
    Selected(LabelSelector),
}

/// The `validationActions` of a binding.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ValidationActions {
    pub(super) deny: bool,
    pub(super) warn: bool,
    pub(super) audit: bool,
}

impl Binding {
    pub(super) fn read(name: &str, policy: Arc<CompiledPolicy>, object: &Value) -> Result<Binding, SelectorError> {
        let spec = &object["spec"];
        let criteria =
            spec.get("matchResources").filter(|field| field.is_object()).map(MatchCriteria::of_policy).transpose()?;
        let has = |text: &str| value::list(spec, "/validationActions").iter().any(|action| action == text);
        let actions = ValidationActions { deny: has("Deny"), warn: has("Warn"), audit: has("Audit") };
        let params = spec.get("paramRef").filter(|field| field.is_object()).map(ParamRef::read).transpose()?;
        Ok(Binding { name: name.to_owned(), policy, criteria, params, actions, param_cache: ParamCache::default() })
    }

    /// If the request matches, returns the version in which the policy sees its objects.
    pub(super) fn matches(&self, subject: &MatchRequest<'_>) -> Option<&'static Kind> {
        let versioned = self.policy.criteria.matches(subject)?;
        let binding_matches = self.criteria.as_ref().is_none_or(|criteria| criteria.matches(subject).is_some());
        binding_matches.then_some(versioned)
    }
}

impl ParamRef {
    fn read(reference: &Value) -> Result<ParamRef, SelectorError> {
        let text = |pointer: &str| value::text(reference, pointer);
        let selection = match text("/name") {
            Some(name) => ParamSelection::Named(name.to_owned()),
            None => {
                ParamSelection::Selected(LabelSelector::from_json(reference.get("selector").unwrap_or(&Value::Null))?)
            }
        };
        let namespace = text("/namespace").filter(|name| !name.is_empty()).map(str::to_owned);
        Ok(ParamRef { selection, namespace, allow_missing: text("/parameterNotFoundAction") == Some("Allow") })
    }
}
