//! What records call objects: `deployments.apps/shop/web`, `namespaces/shop`.

use std::fmt;
use std::str::FromStr;

use xebec_api::manifest::Manifest;
use xebec_api::{Catalogue, Reason, Status};

use crate::request::Target;

/// Where objects of namespaced kinds go that name no namespace.
const DEFAULT: &str = "default";

/// Resources whose deletion takes volumes or other objects with it.
const HOLD_DATA: [&str; 6] = [
    "namespaces",
    "persistentvolumeclaims",
    "persistentvolumes",
    "customresourcedefinitions.apiextensions.k8s.io",
    "volumesnapshots.snapshot.storage.k8s.io",
    "volumesnapshotcontents.snapshot.storage.k8s.io",
];

/// An object, in whichever version. Unlike a [`Target`] it outlasts its kind.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Name {
    /// `deployments.apps`
    resource: String,
    /// Empty for what is in none.
    namespace: String,
    name: String,
}

impl From<&Target> for Name {
    fn from(target: &Target) -> Name {
        Name {
            resource: target.kind.resource(),
            namespace: target.namespace.clone().unwrap_or_default(),
            name: target.name.clone(),
        }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/", self.resource)?;
        if !self.namespace.is_empty() {
            write!(f, "{}/", self.namespace)?;
        }
        f.write_str(&self.name)
    }
}

/// Somebody has changed a record by hand.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct NoName;

impl FromStr for Name {
    type Err = NoName;

    fn from_str(text: &str) -> Result<Name, NoName> {
        let parts: Vec<&str> = text.split('/').collect();
        let (resource, namespace, name) = match parts[..] {
            [resource, name] => (resource, "", name),
            [resource, namespace, name] => (resource, namespace, name),
            _ => return Err(NoName),
        };
        if resource.is_empty() || name.is_empty() {
            return Err(NoName);
        }
        Ok(Name { resource: resource.to_owned(), namespace: namespace.to_owned(), name: name.to_owned() })
    }
}

impl Name {
    /// Whether deleting the object destroys data that no manifest can bring back.
    pub(super) fn holds_data(&self) -> bool {
        HOLD_DATA.contains(&self.resource.as_str())
    }

    /// Where the object is kept; none if its kind is gone, and all objects of that kind with it.
    pub(super) fn target(&self, kinds: &Catalogue) -> Option<Target> {
        let (plural, group) = self.resource.split_once('.').unwrap_or((&self.resource, ""));
        let namespace = Some(self.namespace.as_str()).filter(|namespace| !namespace.is_empty());
        kinds.resource(group, plural).map(|kind| Target::new(kind, namespace, &self.name))
    }
}

/// Where the object of a manifest goes.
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

/// The namespace of an object whose kind has any.
pub(super) fn namespace_of(manifest: &Manifest) -> &str {
    manifest.namespace().filter(|namespace| !namespace.is_empty()).unwrap_or(DEFAULT)
}

#[cfg(test)]
mod tests {
    use xebec_api::manifest;
    use xebec_api::yaml::Reader;

    use super::*;

    fn found(text: &str) -> Result<Target, Status> {
        let manifest = manifest::parse(text, "a.yaml", Reader::Master).unwrap().remove(0);
        target_of(&manifest, &Catalogue::default())
    }

    fn check(text: &str, expect: &str) {
        let name = Name::from(&found(text).unwrap());
        assert_eq!((name.to_string().as_str(), expect.parse::<Name>().as_ref()), (expect, Ok(&name)));
        assert_eq!(Name::from(&name.target(&Catalogue::default()).unwrap()), name);
    }

    #[test]
    fn objects_are_found_by_what_records_call_them() {
        check("{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}}", "deployments.apps/default/web");
        check("{apiVersion: v1, kind: Secret, metadata: {name: s, namespace: shop}}", "secrets/shop/s");
        check("{apiVersion: v1, kind: Namespace, metadata: {name: shop, namespace: x}}", "namespaces/shop");
        assert_eq!("secrets".parse::<Name>(), Err(NoName));
    }

    #[test]
    fn what_cannot_be_applied_says_why() {
        let why = |text| found(text).unwrap_err().message;
        assert_eq!(why("{apiVersion: v1, kind: Gadget, metadata: {name: a}}"), "v1 has no kind Gadget");
        assert_eq!(why("{apiVersion: v1, kind: Pod, metadata: {generateName: a-}}"), "a Pod needs a metadata.name");
    }
}
