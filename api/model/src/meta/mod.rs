//! The parsed metadata that is stored alongside an object's bytes.
//!
//! Lists, watches, selectors, owner references and finalizers need only this, so the rest of the object is not decoded
//! for them. [`string_map`] stores labels and annotations, and [`conditions`] handles `status.conditions`.

pub mod conditions;
pub mod string_map;

use serde::{Deserialize, Deserializer};

use crate::StringMap;
use crate::kinds::KindDescriptor;

/// A reference to the object that owns this one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct OwnerRef {
    /// The owner's `group/version`.
    pub api_version: String,
    pub kind: String,
    pub name: String,
    pub uid: String,
    /// Whether this owner is the managing controller.
    #[serde(deserialize_with = "nullable")]
    pub controller: bool,
    /// Whether foreground deletion of the owner waits for this object.
    #[serde(deserialize_with = "nullable")]
    pub block_owner_deletion: bool,
}

impl OwnerRef {
    /// Whether the owner is of this kind, in any version. The group is compared too, since kind names are not unique
    /// across groups.
    pub fn is(&self, kind: &KindDescriptor) -> bool {
        let group = self.api_version.split_once('/').map_or("", |(group, _)| group);
        self.kind == kind.kind && group == kind.group
    }
}

/// The parsed type and metadata of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Meta {
    /// `group/version`, or `v1` for the core group.
    pub api_version: String,
    pub kind: String,
    /// Unique within the namespace.
    pub name: String,
    /// `None` for cluster-scoped objects.
    pub namespace: Option<String>,
    /// Unique across time.
    pub uid: String,
    /// Counts changes to the desired state.
    pub generation: i64,
    pub labels: StringMap,
    pub annotations: StringMap,
    /// In RFC 3339 format.
    pub creation_timestamp: Option<String>,
    /// The deletion deadline, in RFC 3339 format. Set once deletion has started.
    pub deletion_timestamp: Option<String>,
    /// The grace period for termination.
    pub deletion_grace_period_seconds: Option<i64>,
    /// Finalizers that must be removed before the object is deleted.
    pub finalizers: Vec<String>,
    pub owner_references: Vec<OwnerRef>,
}

impl Meta {
    /// Returns the controlling owner, if any.
    pub fn controller(&self) -> Option<&OwnerRef> {
        self.owner_references.iter().find(|owner| owner.controller)
    }
}

/// The part of an object's JSON that [`Meta`] is built from.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Head {
    #[serde(default, deserialize_with = "nullable")]
    api_version: String,
    #[serde(default, deserialize_with = "nullable")]
    kind: String,
    #[serde(default, deserialize_with = "nullable")]
    metadata: Metadata,
}

/// Like [`Head`], plus the spec and status, decoded in the same pass.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DecodedObject<S, T> {
    api_version: String,
    kind: String,
    metadata: Metadata,
    spec: Option<S>,
    status: Option<T>,
}

impl<S, T> DecodedObject<S, T> {
    pub(crate) fn parts(self) -> (Meta, Option<S>, Option<T>) {
        (Meta::new(self.api_version, self.kind, self.metadata), self.spec, self.status)
    }
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Metadata {
    #[serde(deserialize_with = "nullable")]
    name: String,
    #[serde(deserialize_with = "nullable")]
    namespace: String,
    #[serde(deserialize_with = "nullable")]
    uid: String,
    #[serde(deserialize_with = "nullable")]
    generation: i64,
    #[serde(deserialize_with = "nullable")]
    labels: StringMap,
    #[serde(deserialize_with = "nullable")]
    annotations: StringMap,
    creation_timestamp: Option<String>,
    deletion_timestamp: Option<String>,
    deletion_grace_period_seconds: Option<i64>,
    #[serde(deserialize_with = "nullable")]
    finalizers: Vec<String>,
    #[serde(deserialize_with = "nullable")]
    owner_references: Vec<OwnerRef>,
}

/// `null` counts as absent, as it does for Go's decoder.
fn nullable<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(deserializer: D) -> Result<T, D::Error> {
    Ok(Option::<T>::deserialize(deserializer)?.unwrap_or_default())
}

impl From<Head> for Meta {
    fn from(head: Head) -> Self {
        Self::new(head.api_version, head.kind, head.metadata)
    }
}

impl Meta {
    pub(crate) fn new(api_version: String, kind: String, mut m: Metadata) -> Self {
        // The decoder makes room for four owners, and a pod has one.
        m.owner_references.shrink_to_fit();
        Self {
            api_version,
            kind,
            name: m.name,
            namespace: Some(m.namespace).filter(|n| !n.is_empty()),
            uid: m.uid,
            generation: m.generation,
            labels: m.labels,
            annotations: m.annotations,
            creation_timestamp: m.creation_timestamp,
            deletion_timestamp: m.deletion_timestamp,
            deletion_grace_period_seconds: m.deletion_grace_period_seconds,
            finalizers: m.finalizers,
            owner_references: m.owner_references,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kinds::{POD, STATEFUL_SET};

    #[test]
    fn owner_kind_matches_by_group_and_kind() {
        let check = |api_version: &str, kind: &str, expected_kind: &KindDescriptor, expect: bool| {
            let owner = OwnerRef { api_version: api_version.to_owned(), kind: kind.to_owned(), ..OwnerRef::default() };
            assert_eq!(owner.is(expected_kind), expect, "{api_version} {kind}");
        };
        check("v1", "Pod", &POD, true);
        check("example.org/v1", "Pod", &POD, false);
        check("v1", "Node", &POD, false);
        check("apps/v1", "StatefulSet", &STATEFUL_SET, true);
        check("apps/v1beta2", "StatefulSet", &STATEFUL_SET, true);
        check("apps.kruise.io/v1beta1", "StatefulSet", &STATEFUL_SET, false);
        check("v1", "StatefulSet", &STATEFUL_SET, false);
    }
}
