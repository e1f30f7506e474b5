//! Object names as used in manifest records: `deployments.apps/shop/web`, `namespaces/shop`.

use std::fmt;
use std::str::FromStr;

use xebec_apiserver::request::Target;
use xebec_kinds::Catalogue;
use xebec_model::encoding::manifest::Manifest;
use xebec_model::{Reason, Status};

/// The namespace of namespaced objects that specify none.
const DEFAULT_NAMESPACE: &str = "default";

/// Resources whose deletion also deletes volumes or other objects.
const DATA_RESOURCES: [&str; 6] = [
    "namespaces",
    "persistentvolumeclaims",
    "persistentvolumes",
    "customresourcedefinitions.apiextensions.k8s.io",
    "volumesnapshots.snapshot.storage.k8s.io",
    "volumesnapshotcontents.snapshot.storage.k8s.io",
];

/// A version-independent object name. Unlike a [`Target`], it stays valid after its kind is removed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ObjectName {
    /// Such as `deployments.apps`.
    resource: String,
    /// Empty for cluster-scoped objects.
    namespace: String,
    name: String,
}

impl From<&Target> for ObjectName {
    fn from(target: &Target) -> ObjectName {
        ObjectName {
            resource: target.kind.resource(),
            namespace: target.namespace.clone().unwrap_or_default(),
            name: target.name.clone(),
        }
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/", self.resource)?;
        if !self.namespace.is_empty() {
            write!(f, "{}/", self.namespace)?;
        }
        f.write_str(&self.name)
    }
}

/// An invalid name, which means that a record was edited by hand.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct InvalidObjectName;

impl FromStr for ObjectName {
    type Err = InvalidObjectName;

    fn from_str(text: &str) -> Result<ObjectName, InvalidObjectName> {
        let parts: Vec<&str> = text.split('/').collect();
        let (resource, namespace, name) = match parts[..] {
            [resource, name] => (resource, "", name),
            [resource, namespace, name] => (resource, namespace, name),
            _ => return Err(InvalidObjectName),
        };
        if resource.is_empty() || name.is_empty() {
            return Err(InvalidObjectName);
        }
        Ok(ObjectName { resource: resource.to_owned(), namespace: namespace.to_owned(), name: name.to_owned() })
    }
}

impl ObjectName {
    /// Whether deleting the object destroys data that no manifest can bring back.
    pub(super) fn holds_data(&self) -> bool {
        DATA_RESOURCES.contains(&self.resource.as_str())
    }

    /// Returns the object's target, or `None` if its kind, and thus the object, no longer exists.
    pub(super) fn target(&self, kinds: &Catalogue) -> Option<Target> {
        let (plural, group) = self.resource.split_once('.').unwrap_or((&self.resource, ""));
        let namespace = Some(self.namespace.as_str()).filter(|namespace| !namespace.is_empty());
        kinds.resource(group, plural).map(|kind| Target::new(kind, namespace, &self.name))
    }
}

/// Resolves the target of a manifest's object.
pub(super) fn target_of(manifest: &Manifest, kinds: &Catalogue) -> Result<Target, Status> {
    let (version, kind) = (manifest.api_version(), manifest.kind());
    let Some(kind) = kinds.find_api_version(version, kind) else {
        return Err(Status::new(Reason::NotFound, format!("{version} has no kind {kind}")));
    };
    if manifest.name().is_empty() {
        return Err(Status::bad_request(format!("a {} needs a metadata.name", kind.kind)));
    }
    Ok(Target::new(kind, kind.is_namespaced().then(|| namespace_of(manifest)), manifest.name()))
}

/// Returns the namespace to use if the object's kind is namespaced.
pub(super) fn namespace_of(manifest: &Manifest) -> &str {
    manifest.namespace().filter(|namespace| !namespace.is_empty()).unwrap_or(DEFAULT_NAMESPACE)
}

#[cfg(test)]
mod tests {
    use xebec_model::encoding::manifest;
    use xebec_model::encoding::yaml::Reader;

    use super::*;

    fn resolve(text: &str) -> Result<Target, Status> {
        let manifest = manifest::parse(text, "a.yaml", Reader::Master).unwrap().remove(0);
        target_of(&manifest, &Catalogue::default())
    }

    fn check(text: &str, expected: &str) {
        let name = ObjectName::from(&resolve(text).unwrap());
        assert_eq!((name.to_string().as_str(), expected.parse::<ObjectName>().as_ref()), (expected, Ok(&name)));
        assert_eq!(ObjectName::from(&name.target(&Catalogue::default()).unwrap()), name);
    }

    #[test]
    fn object_names_round_trip() {
        check("{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}}", "deployments.apps/default/web");
        check("{apiVersion: v1, kind: Secret, metadata: {name: s, namespace: shop}}", "secrets/shop/s");
        check("{apiVersion: v1, kind: Namespace, metadata: {name: shop, namespace: x}}", "namespaces/shop");
        assert_eq!("secrets".parse::<ObjectName>(), Err(InvalidObjectName));
    }

    #[test]
    fn unresolvable_manifest_is_rejected_with_a_reason() {
        let error_of = |text| resolve(text).unwrap_err().message;
        assert_eq!(error_of("{apiVersion: v1, kind: Gadget, metadata: {name: a}}"), "v1 has no kind Gadget");
        assert_eq!(
            error_of("{apiVersion: v1, kind: Pod, metadata: {generateName: a-}}"),
            "a Pod needs a metadata.name"
        );
    }
}
