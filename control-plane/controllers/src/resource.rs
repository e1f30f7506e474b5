//! Identifiers for resources and objects.

use std::fmt;
use std::sync::Arc;

use xebec_gateway::RouteKind;
use xebec_model::cluster_policy;
use xebec_model::kinds::{self, CORE_GROUP, KindDescriptor};

/// An API resource: its group and plural name, as in the kind table or a CustomResourceDefinition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Resource {
    /// The API group; empty for core.
    pub group: &'static str,
    /// The plural, as in URLs.
    pub plural: &'static str,
}

impl Resource {
    pub const ATTRIBUTES_CLASSES: Self = Self::new("storage.k8s.io", "volumeattributesclasses");
    /// HorizontalPodAutoscalers.
    pub const AUTOSCALERS: Self = Self::new("autoscaling", "horizontalpodautoscalers");
    /// VolumeAttachments.
    pub const ATTACHMENTS: Self = Self::new("storage.k8s.io", "volumeattachments");
    /// PodDisruptionBudgets.
    pub const BUDGETS: Self = Self::new("policy", "poddisruptionbudgets");
    /// PersistentVolumeClaims.
    pub const CLAIMS: Self = Self::new(CORE_GROUP, "persistentvolumeclaims");
    /// ClusterNetworkPolicies.
    pub const CLUSTER_POLICIES: Self = Self::new(cluster_policy::GROUP, "clusternetworkpolicies");
    pub const CLUSTER_ROLES: Self = Self::new("rbac.authorization.k8s.io", "clusterroles");
    pub const CONFIG_MAPS: Self = Self::new(CORE_GROUP, "configmaps");
    pub const CSI_DRIVERS: Self = Self::new("storage.k8s.io", "csidrivers");
    pub const CSI_NODES: Self = Self::new("storage.k8s.io", "csinodes");
    /// CustomResourceDefinitions.
    pub const DEFINITIONS: Self = Self::new("apiextensions.k8s.io", "customresourcedefinitions");
    pub const DEVICE_CLASSES: Self = Self::new("resource.k8s.io", "deviceclasses");
    /// ResourceClaims.
    pub const DEVICE_CLAIMS: Self = Self::new("resource.k8s.io", "resourceclaims");
    /// ResourceClaimTemplates.
    pub const DEVICE_CLAIM_TEMPLATES: Self = Self::new("resource.k8s.io", "resourceclaimtemplates");
    /// ResourceSlices.
    pub const DEVICE_SLICES: Self = Self::new("resource.k8s.io", "resourceslices");
    pub const DAEMON_SETS: Self = Self::new("apps", "daemonsets");
    pub const DEPLOYMENTS: Self = Self::new("apps", "deployments");
    pub const REPLICA_SETS: Self = Self::new("apps", "replicasets");
    pub const REPLICATION_CONTROLLERS: Self = Self::new(CORE_GROUP, "replicationcontrollers");
    pub const CONTROLLER_REVISIONS: Self = Self::new("apps", "controllerrevisions");
    pub const ENDPOINTS: Self = Self::new(CORE_GROUP, "endpoints");
    pub const ENDPOINT_SLICES: Self = Self::new("discovery.k8s.io", "endpointslices");
    pub const FLOW_SCHEMAS: Self = Self::new("flowcontrol.apiserver.k8s.io", "flowschemas");
    /// PriorityLevelConfigurations.
    pub const PRIORITY_LEVELS: Self = Self::new("flowcontrol.apiserver.k8s.io", "prioritylevelconfigurations");
    pub const BACKEND_TLS_POLICIES: Self = Self::new(xebec_gateway::GROUP, "backendtlspolicies");
    pub const GATEWAY_CLASSES: Self = Self::new(xebec_gateway::GROUP, "gatewayclasses");
    pub const GATEWAYS: Self = Self::new(xebec_gateway::GROUP, "gateways");
    pub const GRPC_ROUTES: Self = Self::routes(RouteKind::Grpc);
    pub const HTTP_ROUTES: Self = Self::routes(RouteKind::Http);
    pub const TCP_ROUTES: Self = Self::routes(RouteKind::Tcp);
    pub const TLS_ROUTES: Self = Self::routes(RouteKind::Tls);
    pub const UDP_ROUTES: Self = Self::routes(RouteKind::Udp);
    pub const REFERENCE_GRANTS: Self = Self::new(xebec_gateway::GROUP, "referencegrants");
    pub const INGRESSES: Self = Self::new("networking.k8s.io", "ingresses");
    pub const INGRESS_CLASSES: Self = Self::new("networking.k8s.io", "ingressclasses");
    pub const IP_ADDRESSES: Self = Self::new("networking.k8s.io", "ipaddresses");
    pub const SERVICE_CIDRS: Self = Self::new("networking.k8s.io", "servicecidrs");
    pub const CRON_JOBS: Self = Self::new("batch", "cronjobs");
    pub const JOBS: Self = Self::new("batch", "jobs");
    pub const LEASES: Self = Self::new("coordination.k8s.io", "leases");
    pub const NAMESPACES: Self = Self::new(CORE_GROUP, "namespaces");
    pub const NETWORK_POLICIES: Self = Self::new("networking.k8s.io", "networkpolicies");
    pub const NODES: Self = Self::new(CORE_GROUP, "nodes");
    pub const PODS: Self = Self::new(CORE_GROUP, "pods");
    pub const RESOURCE_QUOTAS: Self = Self::new(CORE_GROUP, "resourcequotas");
    pub const ROLES: Self = Self::new("rbac.authorization.k8s.io", "roles");
    pub const ROLE_BINDINGS: Self = Self::new("rbac.authorization.k8s.io", "rolebindings");
    pub const SECRETS: Self = Self::new(CORE_GROUP, "secrets");
    pub const SERVICE_ACCOUNTS: Self = Self::new(CORE_GROUP, "serviceaccounts");
    pub const STATEFUL_SETS: Self = Self::new("apps", "statefulsets");
    /// ValidatingAdmissionPolicies.
    pub const VALIDATING_POLICIES: Self = Self::new("admissionregistration.k8s.io", "validatingadmissionpolicies");
    /// CSIStorageCapacities.
    pub const STORAGE_CAPACITIES: Self = Self::new("storage.k8s.io", "csistoragecapacities");
    pub const STORAGE_CLASSES: Self = Self::new("storage.k8s.io", "storageclasses");
    /// ClusterTrustBundles.
    pub const TRUST_BUNDLES: Self = Self::new("certificates.k8s.io", "clustertrustbundles");
    pub const SERVICES: Self = Self::new(CORE_GROUP, "services");
    /// PersistentVolumes.
    pub const VOLUMES: Self = Self::new(CORE_GROUP, "persistentvolumes");

    const fn new(group: &'static str, plural: &'static str) -> Self {
        Self { group, plural }
    }

    /// Returns the resource for a route kind.
    pub const fn routes(kind: RouteKind) -> Self {
        Self::new(xebec_gateway::GROUP, kind.plural())
    }

    /// Returns the route kind, if this is a route resource.
    pub(crate) fn route_kind(self) -> Option<RouteKind> {
        RouteKind::ALL.into_iter().find(|kind| Self::routes(*kind) == self)
    }

    /// Returns the entry in the kind table, if the resource is built in.
    pub fn kind(&self) -> Option<&'static KindDescriptor> {
        kinds::kinds().iter().copied().find(|kind| kind.group == self.group && kind.plural == self.plural)
    }
}

impl<K: AsRef<KindDescriptor>> From<&K> for Resource {
    fn from(kind: &K) -> Self {
        let kind = kind.as_ref();
        Self::new(kind.group, kind.plural)
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.plural)?;
        if self.group.is_empty() { Ok(()) } else { write!(f, ".{}", self.group) }
    }
}

/// A reference to an object by name. Cheap to clone. Ordered by resource, namespace and name, so a namespace's objects
/// of one resource are adjacent.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectRef {
    pub resource: Resource,
    /// Empty for cluster-scoped objects.
    pub namespace: Arc<str>,
    pub name: Arc<str>,
}

impl ObjectRef {
    pub fn new(resource: Resource, namespace: &str, name: &str) -> Self {
        Self { resource, namespace: namespace.into(), name: name.into() }
    }

    /// Returns a reference to a cluster-scoped object.
    pub fn cluster(resource: Resource, name: &str) -> Self {
        Self::new(resource, "", name)
    }

    /// Returns a reference to another object in the same namespace.
    pub fn sibling(&self, resource: Resource, name: &str) -> Self {
        Self { resource, namespace: self.namespace.clone(), name: name.into() }
    }
}

impl fmt::Display for ObjectRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/", self.resource)?;
        if !self.namespace.is_empty() {
            write!(f, "{}/", self.namespace)?;
        }
        f.write_str(&self.name)
    }
}
