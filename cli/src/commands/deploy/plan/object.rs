//! Predicts the effect of applying one manifest, with a dry run.

use anyhow::Result;
use serde_json::{Value, json};
use tonic::Code;
use xebec_kinds::kinds;
use xebec_model::encoding::manifest::secret;

use super::fields::{self, FieldChange};
use crate::client::{self, Applier, Kinds, Session, UnknownKind};
use crate::commands::advanced::apply::dry_run_apply;
use crate::commands::files;
use crate::manifest::Manifest;
use crate::{error_hints, print};

/// Attempts to get a consistent result for an object that is being written concurrently.
const DRY_RUN_ATTEMPTS: usize = 5;

/// What `apply` would do.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum ApplyEffect {
    Created,
    /// These fields would change.
    Changed(Vec<FieldChange>),
    Unchanged,
    /// The apply would fail with this error.
    Rejected(String),
}

/// The predicted result for one manifest.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct PlannedObject {
    /// Display name, such as `deployment.apps/web`.
    pub(super) name: String,
    /// Empty for cluster-scoped objects.
    pub(super) namespace: String,
    pub(super) effect: ApplyEffect,
    pub(super) before: Option<Value>,
    /// Null if unknown.
    pub(super) after: Value,
    /// The prerequisite that kept the server from validating the object.
    pub(super) unchecked_reason: Option<&'static str>,
}

/// Predicts results, taking into account the namespaces and CRDs in the same files.
pub(super) struct Predictor<'a> {
    pub(super) session: &'a Session,
    pub(super) kinds: &'a Kinds,
    pub(super) manifests: &'a [Manifest],
    pub(super) applier: Applier<'a>,
}

impl Predictor<'_> {
    /// Returns an error only if the cluster is unavailable; a rejected object is part of the result.
    pub(super) async fn plan_object(&self, manifest: &Manifest) -> Result<PlannedObject> {
        let namespace = manifest.namespace().unwrap_or(self.session.namespace());
        let planned = PlannedObject {
            name: print::qualified_name_of(&manifest.object),
            namespace: namespace.to_owned(),
            effect: ApplyEffect::Created,
            before: None,
            after: Value::Null,
            unchecked_reason: None,
        };
        match self.dry_run(manifest).await {
            Ok((before, after)) => Ok(planned.with_result(before, after)),
            Err(error) if client::is_transient(&error) => Err(error),
            Err(error) if error.is::<UnknownKind>() && self.defines_kind(manifest) => {
                Ok(PlannedObject { unchecked_reason: Some("its kind is new"), ..planned })
            }
            Err(error) if client::has_code(&error, Code::NotFound) && self.defines_namespace(namespace) => {
                Ok(PlannedObject {
                    after: defaulted(manifest, namespace),
                    unchecked_reason: Some("its namespace is new"),
                    ..planned
                })
            }
            Err(error) => Ok(PlannedObject { effect: ApplyEffect::Rejected(error_hints::explain(&error)), ..planned }),
        }
    }

    /// Returns the object before and after. Retries after a concurrent write, so that it is not attributed to this
    /// apply.
    async fn dry_run(&self, manifest: &Manifest) -> Result<(Option<Value>, Value)> {
        let (_, target) = files::address(self.session, self.kinds, manifest)?;
        let wanted = secret::encode(&manifest.object);
        let revision = |object: &Value| object["metadata"]["resourceVersion"].clone();
        let mut tries = DRY_RUN_ATTEMPTS;
        loop {
            tries -= 1;
            let before = self.session.find(target.clone()).await?;
            let after = dry_run_apply(self.session, target.clone(), &wanted, before.as_ref(), &self.applier).await?;
            let is_same = before.as_ref().is_none_or(|before| revision(before) == revision(&after));
            if is_same || tries == 0 {
                return Ok((before, after));
            }
        }
    }

    fn defines_namespace(&self, name: &str) -> bool {
        self.manifests
            .iter()
            .any(|other| (other.api_version(), other.kind(), other.name()) == ("v1", "Namespace", name))
    }

    fn defines_kind(&self, manifest: &Manifest) -> bool {
        let group = manifest.api_version().split_once('/').map_or("", |(group, _)| group);
        let defines = |spec: &Value| spec["group"] == group && spec["names"]["kind"] == manifest.kind();
        self.manifests.iter().any(|other| other.kind() == "CustomResourceDefinition" && defines(&other.object["spec"]))
    }
}

impl PlannedObject {
    /// Completes the plan entry from the dry-run result.
    fn with_result(self, before: Option<Value>, after: Value) -> PlannedObject {
        let effect = match before.as_ref().map(|before| fields::changed(before, &after)) {
            None => ApplyEffect::Created,
            Some(fields) if fields.is_empty() => ApplyEffect::Unchanged,
            Some(fields) => ApplyEffect::Changed(fields),
        };
        let namespace = after["metadata"]["namespace"].as_str().unwrap_or_default().to_owned();
        PlannedObject { effect, namespace, before, after, ..self }
    }

    /// Whether an apply would write it.
    pub(super) fn is_change(&self) -> bool {
        matches!(self.effect, ApplyEffect::Created | ApplyEffect::Changed(_))
    }

    /// Whether an apply would fail.
    pub(super) fn is_rejected(&self) -> bool {
        matches!(self.effect, ApplyEffect::Rejected(_))
    }
}

/// Applies the server's defaults locally, except those that depend on the namespace.
fn defaulted(manifest: &Manifest, namespace: &str) -> Value {
    let mut object = secret::encode(&manifest.object);
    if let Some(kind) = kinds::find_api_version(manifest.api_version(), manifest.kind()) {
        kind.apply_defaults(&mut object);
    }
    object["metadata"]["namespace"] = json!(namespace);
    object
}

#[cfg(test)]
mod tests {
    use super::*;

    fn planned(before: Option<Value>, after: Value) -> PlannedObject {
        let (name, namespace) = ("configmap/a".to_owned(), String::new());
        let new = PlannedObject {
            name,
            namespace,
            effect: ApplyEffect::Created,
            before: None,
            after: Value::Null,
            unchecked_reason: None,
        };
        new.with_result(before, after)
    }

    #[test]
    fn only_user_specified_fields_count_as_a_change() {
        let object = |text: &str, revision: &str| json!({"metadata": {"namespace": "shop", "resourceVersion": revision}, "data": {"text": text}});
        let new = planned(None, object("a", "1"));
        assert_eq!((new.effect.clone(), new.namespace.as_str(), new.is_change()), (ApplyEffect::Created, "shop", true));
        let same = planned(Some(object("a", "1")), object("a", "2"));
        assert_eq!((same.effect.clone(), same.is_change()), (ApplyEffect::Unchanged, false));
        assert!(
            matches!(planned(Some(object("a", "1")), object("b", "1")).effect, ApplyEffect::Changed(fields) if fields.len() == 1)
        );
    }

    #[test]
    fn unvalidated_object_still_gets_defaults() {
        let template = json!({"spec": {"containers": [{"name": "c", "image": "web"}]}});
        let object = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"template": template}});
        let after = defaulted(&Manifest { object, origin: "web.yaml".to_owned() }, "shop");
        assert_eq!((&after["spec"]["replicas"], &after["metadata"]["namespace"]), (&json!(1), &json!("shop")));
    }
}
