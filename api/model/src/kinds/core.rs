//! The kinds of the core group.

use super::{KindDescriptor, Scope, Subresource, Verb};

pub static NAMESPACE: KindDescriptor = KindDescriptor {
    kind: "Namespace",
    plural: "namespaces",
    singular: "namespace",
    short_names: &["ns"],
    scope: Scope::Cluster,
    subresources: &[Subresource::Status, Subresource::Finalize],
    ..KindDescriptor::BASE
};

pub static NODE: KindDescriptor = KindDescriptor {
    kind: "Node",
    plural: "nodes",
    singular: "node",
    short_names: &["no"],
    scope: Scope::Cluster,
    subresources: &[Subresource::Status, Subresource::Proxy],
    ..KindDescriptor::BASE
};

pub static POD: KindDescriptor = KindDescriptor {
    kind: "Pod",
    plural: "pods",
    singular: "pod",
    short_names: &["po"],
    categories: &["all"],
    subresources: &[
        Subresource::Status,
        Subresource::EphemeralContainers,
        Subresource::Resize,
        Subresource::Binding,
        Subresource::Eviction,
        Subresource::Log,
        Subresource::Exec,
        Subresource::Attach,
        Subresource::PortForward,
        Subresource::Proxy,
    ],
    ..KindDescriptor::BASE
};

pub static SERVICE: KindDescriptor = KindDescriptor {
    kind: "Service",
    plural: "services",
    singular: "service",
    short_names: &["svc"],
    categories: &["all"],
    subresources: &[Subresource::Status, Subresource::Proxy],
    ..KindDescriptor::BASE
};

pub static CONFIG_MAP: KindDescriptor = KindDescriptor {
    kind: "ConfigMap",
    plural: "configmaps",
    singular: "configmap",
    short_names: &["cm"],
    ..KindDescriptor::BASE
};

pub static SECRET: KindDescriptor =
    KindDescriptor { kind: "Secret", plural: "secrets", singular: "secret", ..KindDescriptor::BASE };

pub static SERVICE_ACCOUNT: KindDescriptor = KindDescriptor {
    kind: "ServiceAccount",
    plural: "serviceaccounts",
    singular: "serviceaccount",
    short_names: &["sa"],
    subresources: &[Subresource::Token],
    ..KindDescriptor::BASE
};

pub static EVENT: KindDescriptor =
    KindDescriptor { kind: "Event", plural: "events", singular: "event", short_names: &["ev"], ..KindDescriptor::BASE };

pub static ENDPOINTS: KindDescriptor = KindDescriptor {
    kind: "Endpoints",
    plural: "endpoints",
    singular: "endpoints",
    short_names: &["ep"],
    ..KindDescriptor::BASE
};

pub static LIMIT_RANGE: KindDescriptor = KindDescriptor {
    kind: "LimitRange",
    plural: "limitranges",
    singular: "limitrange",
    short_names: &["limits"],
    ..KindDescriptor::BASE
};

pub static PERSISTENT_VOLUME: KindDescriptor = KindDescriptor {
    kind: "PersistentVolume",
    plural: "persistentvolumes",
    singular: "persistentvolume",
    short_names: &["pv"],
    scope: Scope::Cluster,
    subresources: &[Subresource::Status],
    ..KindDescriptor::BASE
};

pub static PERSISTENT_VOLUME_CLAIM: KindDescriptor = KindDescriptor {
    kind: "PersistentVolumeClaim",
    plural: "persistentvolumeclaims",
    singular: "persistentvolumeclaim",
    short_names: &["pvc"],
    subresources: &[Subresource::Status],
    ..KindDescriptor::BASE
};

pub static POD_TEMPLATE: KindDescriptor =
    KindDescriptor { kind: "PodTemplate", plural: "podtemplates", singular: "podtemplate", ..KindDescriptor::BASE };

pub static REPLICATION_CONTROLLER: KindDescriptor = KindDescriptor {
    kind: "ReplicationController",
    plural: "replicationcontrollers",
    singular: "replicationcontroller",
    short_names: &["rc"],
    categories: &["all"],
    subresources: &[Subresource::Status, Subresource::Scale],
    ..KindDescriptor::BASE
};

pub static RESOURCE_QUOTA: KindDescriptor = KindDescriptor {
    kind: "ResourceQuota",
    plural: "resourcequotas",
    singular: "resourcequota",
    short_names: &["quota"],
    subresources: &[Subresource::Status],
    ..KindDescriptor::BASE
};

pub static BINDING: KindDescriptor = KindDescriptor {
    kind: "Binding",
    plural: "bindings",
    singular: "binding",
    verbs: &[Verb::Create],
    ..KindDescriptor::BASE
};

pub static COMPONENT_STATUS: KindDescriptor = KindDescriptor {
    kind: "ComponentStatus",
    plural: "componentstatuses",
    singular: "componentstatus",
    short_names: &["cs"],
    scope: Scope::Cluster,
    verbs: &[Verb::Get, Verb::List],
    ..KindDescriptor::BASE
};
