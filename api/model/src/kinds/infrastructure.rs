//! The kinds of the groups for networking, storage, devices and nodes.

use super::{KindDescriptor, Scope, Subresource};

pub static ENDPOINT_SLICE: KindDescriptor = KindDescriptor {
    group: "discovery.k8s.io",
    kind: "EndpointSlice",
    plural: "endpointslices",
    singular: "endpointslice",
    ..KindDescriptor::BASE
};

pub static INGRESS: KindDescriptor = KindDescriptor {
    group: "networking.k8s.io",
    kind: "Ingress",
    plural: "ingresses",
    singular: "ingress",
    short_names: &["ing"],
    subresources: &[Subresource::Status],
    ..KindDescriptor::BASE
};

pub static INGRESS_CLASS: KindDescriptor = KindDescriptor {
    group: "networking.k8s.io",
    kind: "IngressClass",
    plural: "ingressclasses",
    singular: "ingressclass",
    scope: Scope::Cluster,
    ..KindDescriptor::BASE
};

pub static NETWORK_POLICY: KindDescriptor = KindDescriptor {
    group: "networking.k8s.io",
    kind: "NetworkPolicy",
    plural: "networkpolicies",
    singular: "networkpolicy",
    short_names: &["netpol"],
    ..KindDescriptor::BASE
};

pub static IP_ADDRESS: KindDescriptor = KindDescriptor {
    group: "networking.k8s.io",
    kind: "IPAddress",
    plural: "ipaddresses",
    singular: "ipaddress",
    short_names: &["ip"],
    scope: Scope::Cluster,
    ..KindDescriptor::BASE
};

pub static SERVICE_CIDR: KindDescriptor = KindDescriptor {
    group: "networking.k8s.io",
    kind: "ServiceCIDR",
    plural: "servicecidrs",
    singular: "servicecidr",
    scope: Scope::Cluster,
    subresources: &[Subresource::Status],
    ..KindDescriptor::BASE
};

pub static STORAGE_CLASS: KindDescriptor = KindDescriptor {
    group: "storage.k8s.io",
    kind: "StorageClass",
    plural: "storageclasses",
    singular: "storageclass",
    short_names: &["sc"],
    scope: Scope::Cluster,
    ..KindDescriptor::BASE
};

pub static VOLUME_ATTACHMENT: KindDescriptor = KindDescriptor {
    group: "storage.k8s.io",
    kind: "VolumeAttachment",
    plural: "volumeattachments",
    singular: "volumeattachment",
    scope: Scope::Cluster,
    subresources: &[Subresource::Status],
    ..KindDescriptor::BASE
};

pub static CSI_DRIVER: KindDescriptor = KindDescriptor {
    group: "storage.k8s.io",
    kind: "CSIDriver",
    plural: "csidrivers",
    singular: "csidriver",
    scope: Scope::Cluster,
    ..KindDescriptor::BASE
};

pub static CSI_NODE: KindDescriptor = KindDescriptor {
    group: "storage.k8s.io",
    kind: "CSINode",
    plural: "csinodes",
    singular: "csinode",
    scope: Scope::Cluster,
    ..KindDescriptor::BASE
};

pub static CSI_STORAGE_CAPACITY: KindDescriptor = KindDescriptor {
    group: "storage.k8s.io",
    kind: "CSIStorageCapacity",
    plural: "csistoragecapacities",
    singular: "csistoragecapacity",
    ..KindDescriptor::BASE
};

pub static VOLUME_ATTRIBUTES_CLASS: KindDescriptor = KindDescriptor {
    group: "storage.k8s.io",
    kind: "VolumeAttributesClass",
    plural: "volumeattributesclasses",
    singular: "volumeattributesclass",
    short_names: &["vac"],
    scope: Scope::Cluster,
    ..KindDescriptor::BASE
};

pub static PRIORITY_CLASS: KindDescriptor = KindDescriptor {
    group: "scheduling.k8s.io",
    kind: "PriorityClass",
    plural: "priorityclasses",
    singular: "priorityclass",
    short_names: &["pc"],
    scope: Scope::Cluster,
    ..KindDescriptor::BASE
};

pub static RUNTIME_CLASS: KindDescriptor = KindDescriptor {
    group: "node.k8s.io",
    kind: "RuntimeClass",
    plural: "runtimeclasses",
    singular: "runtimeclass",
    scope: Scope::Cluster,
    ..KindDescriptor::BASE
};

pub static DEVICE_CLASS: KindDescriptor = KindDescriptor {
    group: "resource.k8s.io",
    kind: "DeviceClass",
    plural: "deviceclasses",
    singular: "deviceclass",
    scope: Scope::Cluster,
    ..KindDescriptor::BASE
};

pub static RESOURCE_CLAIM: KindDescriptor = KindDescriptor {
    group: "resource.k8s.io",
    kind: "ResourceClaim",
    plural: "resourceclaims",
    singular: "resourceclaim",
    subresources: &[Subresource::Status],
    ..KindDescriptor::BASE
};

pub static RESOURCE_CLAIM_TEMPLATE: KindDescriptor = KindDescriptor {
    group: "resource.k8s.io",
    kind: "ResourceClaimTemplate",
    plural: "resourceclaimtemplates",
    singular: "resourceclaimtemplate",
    ..KindDescriptor::BASE
};

pub static RESOURCE_SLICE: KindDescriptor = KindDescriptor {
    group: "resource.k8s.io",
    kind: "ResourceSlice",
    plural: "resourceslices",
    singular: "resourceslice",
    scope: Scope::Cluster,
    ..KindDescriptor::BASE
};
