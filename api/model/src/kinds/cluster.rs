//! The kinds of the groups for events, leases and API extensions.

use super::{EVENT, KindDescriptor, Scope, Subresource};

pub static EVENT_V1: KindDescriptor = KindDescriptor {
    group: "events.k8s.io",
    kind: "Event",
    plural: "events",
    singular: "event",
    short_names: &["ev"],
    stored_as: Some(&EVENT),
    ..KindDescriptor::BASE
};

pub static LEASE: KindDescriptor = KindDescriptor {
    group: "coordination.k8s.io",
    kind: "Lease",
    plural: "leases",
    singular: "lease",
    ..KindDescriptor::BASE
};

pub static CUSTOM_RESOURCE_DEFINITION: KindDescriptor = KindDescriptor {
    group: "apiextensions.k8s.io",
    kind: "CustomResourceDefinition",
    plural: "customresourcedefinitions",
    singular: "customresourcedefinition",
    short_names: &["crd", "crds"],
    categories: &["api-extensions"],
    scope: Scope::Cluster,
    subresources: &[Subresource::Status],
    ..KindDescriptor::BASE
};

pub static API_SERVICE: KindDescriptor = KindDescriptor {
    group: "apiregistration.k8s.io",
    kind: "APIService",
    plural: "apiservices",
    singular: "apiservice",
    categories: &["api-extensions"],
    scope: Scope::Cluster,
    subresources: &[Subresource::Status],
    ..KindDescriptor::BASE
};
