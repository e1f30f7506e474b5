//! Naming resources and objects.

use std::fmt;
use std::sync::Arc;

use xebec_api::gateway::RouteKind;
use xebec_api::kinds::{self, CORE_GROUP, Kind};
use xebec_api::{cluster_policy, gateway};

/// A resource: group and plural, as in the kind table or a definition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Resource {
    /// The API group; empty for core.
    pub group: &'static str,
    /// The plural, as in URLs.
    pub plural: &'static str,
}

impl Resource {
    /// VolumeAttributesClasses.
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
    /// ClusterRoles.
    pub const CLUSTER_ROLES: Self = Self::new("rbac.authorization.k8s.io", "clusterroles");
    /// ConfigMaps.
    pub const CONFIG_MAPS: Self = Self::new(CORE_GROUP, "configmaps");
    /// CSIDrivers.
    pub const CSI_DRIVERS: Self = Self::new("storage.k8s.io", "csidrivers");
    /// CSINodes.
    pub const CSI_NODES: Self = Self::new("storage.k8s.io", "csinodes");
    /// CustomResourceDefinitions.
    pub const DEFINITIONS: Self = Self::new("apiextensions.k8s.io", "customresourcedefinitions");
    /// DeviceClasses.
    pub const DEVICE_CLASSES: Self = Self::new("resource.k8s.io", "deviceclasses");
    /// ResourceClaims.
    pub const DEVICE_CLAIMS: Self = Self::new("resource.k8s.io", "resourceclaims");
    /// ResourceClaimTemplates.
    pub const DEVICE_CLAIM_TEMPLATES: Self = Self::new("resource.k8s.io", "resourceclaimtemplates");
    /// ResourceSlices.
    pub const DEVICE_SLICES: Self = Self::new("resource.k8s.io", "resourceslices");
    /// DaemonSets.
    pub const DAEMON_SETS: Self = Self::new("apps", "daemonsets");
    /// Deployments.
    pub const DEPLOYMENTS: Self = Self::new("apps", "deployments");
    /// ReplicaSets.
    pub const REPLICA_SETS: Self = Self::new("apps", "replicasets");
    /// ReplicationControllers.
    pub const REPLICATION_CONTROLLERS: Self = Self::new(CORE_GROUP, "replicationcontrollers");
    /// ControllerRevisions.
    pub const CONTROLLER_REVISIONS: Self = Self::new("apps", "controllerrevisions");
    /// Endpoints.
    pub const ENDPOINTS: Self = Self::new(CORE_GROUP, "endpoints");
    /// EndpointSlices.
    pub const ENDPOINT_SLICES: Self = Self::new("discovery.k8s.io", "endpointslices");
    /// FlowSchemas.
    pub const FLOW_SCHEMAS: Self = Self::new("flowcontrol.apiserver.k8s.io", "flowschemas");
    /// PriorityLevelConfigurations.
    pub const PRIORITY_LEVELS: Self = Self::new("flowcontrol.apiserver.k8s.io", "prioritylevelconfigurations");
    /// BackendTLSPolicies.
    pub const BACKEND_TLS_POLICIES: Self = Self::new(gateway::GROUP, "backendtlspolicies");
    /// GatewayClasses.
    pub const GATEWAY_CLASSES: Self = Self::new(gateway::GROUP, "gatewayclasses");
    /// Gateways.
    pub const GATEWAYS: Self = Self::new(gateway::GROUP, "gateways");
    /// GRPCRoutes.
    pub const GRPC_ROUTES: Self = Self::routes(RouteKind::Grpc);
    /// HTTPRoutes.
    pub const HTTP_ROUTES: Self = Self::routes(RouteKind::Http);
    /// TCPRoutes.
    pub const TCP_ROUTES: Self = Self::routes(RouteKind::Tcp);
    /// TLSRoutes.
    pub const TLS_ROUTES: Self = Self::routes(RouteKind::Tls);
    /// UDPRoutes.
    pub const UDP_ROUTES: Self = Self::routes(RouteKind::Udp);
    /// ReferenceGrants.
    pub const REFERENCE_GRANTS: Self = Self::new(gateway::GROUP, "referencegrants");
    /// Ingresses.
    pub const INGRESSES: Self = Self::new("networking.k8s.io", "ingresses");
    /// IngressClasses.
    pub const INGRESS_CLASSES: Self = Self::new("networking.k8s.io", "ingressclasses");
    /// IPAddresses.
    pub const IP_ADDRESSES: Self = Self::new("networking.k8s.io", "ipaddresses");
    /// ServiceCIDRs.
    pub const SERVICE_CIDRS: Self = Self::new("networking.k8s.io", "servicecidrs");
    /// CronJobs.
    pub const CRON_JOBS: Self = Self::new("batch", "cronjobs");
    /// Jobs.
    pub const JOBS: Self = Self::new("batch", "jobs");
    /// Leases.
    pub const LEASES: Self = Self::new("coordination.k8s.io", "leases");
    /// Namespaces.
    pub const NAMESPACES: Self = Self::new(CORE_GROUP, "namespaces");
    /// NetworkPolicies.
    pub const NETWORK_POLICIES: Self = Self::new("networking.k8s.io", "networkpolicies");
    /// Nodes.
    pub const NODES: Self = Self::new(CORE_GROUP, "nodes");
    /// Pods.
    pub const PODS: Self = Self::new(CORE_GROUP, "pods");
    /// ResourceQuotas.
    pub const RESOURCE_QUOTAS: Self = Self::new(CORE_GROUP, "resourcequotas");
    /// Roles.
    pub const ROLES: Self = Self::new("rbac.authorization.k8s.io", "roles");
    /// RoleBindings.
    pub const ROLE_BINDINGS: Self = Self::new("rbac.authorization.k8s.io", "rolebindings");
    /// Secrets.
    pub const SECRETS: Self = Self::new(CORE_GROUP, "secrets");
    /// ServiceAccounts.
    pub const SERVICE_ACCOUNTS: Self = Self::new(CORE_GROUP, "serviceaccounts");
    /// StatefulSets.
    pub const STATEFUL_SETS: Self = Self::new("apps", "statefulsets");
    /// ValidatingAdmissionPolicies.
    pub const VALIDATING_POLICIES: Self = Self::new("admissionregistration.k8s.io", "validatingadmissionpolicies");
    /// CSIStorageCapacities.
    pub const STORAGE_CAPACITIES: Self = Self::new("storage.k8s.io", "csistoragecapacities");
    /// StorageClasses.
    pub const STORAGE_CLASSES: Self = Self::new("storage.k8s.io", "storageclasses");
    /// ClusterTrustBundles.
    pub const TRUST_BUNDLES: Self = Self::new("certificates.k8s.io", "clustertrustbundles");
    /// Services.
    pub const SERVICES: Self = Self::new(CORE_GROUP, "services");
    /// PersistentVolumes.
    pub const VOLUMES: Self = Self::new(CORE_GROUP, "persistentvolumes");

    const fn new(group: &'static str, plural: &'static str) -> Self {
        Self { group, plural }
    }

    /// The routes of a kind.
    pub const fn routes(kind: RouteKind) -> Self {
        Self::new(gateway::GROUP, kind.plural())
    }

    /// The kind of routes that it has, if any.
    pub(crate) fn route_kind(self) -> Option<RouteKind> {
        RouteKind::ALL.into_iter().find(|kind| Self::routes(*kind) == self)
    }

    /// Its row in the kind table, if it is built in.
    pub fn kind(&self) -> Option<&'static Kind> {
        kinds::kinds().iter().copied().find(|kind| kind.group == self.group && kind.plural == self.plural)
    }
}

impl From<&'static Kind> for Resource {
    fn from(kind: &'static Kind) -> Self {
        Self::new(kind.group, kind.plural)
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.plural)?;
        if self.group.is_empty() { Ok(()) } else { write!(f, ".{}", self.group) }
    }
}

/// An object by name. Cheap to clone. Ordered by resource, namespace, name, so a namespace's objects of a resource lie
/// side by side.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectRef {
    /// The resource.
    pub resource: Resource,
    /// The namespace; empty for cluster-wide objects.
    pub namespace: Arc<str>,
    /// The name.
    pub name: Arc<str>,
}

impl ObjectRef {
    /// Names an object.
    pub fn new(resource: Resource, namespace: &str, name: &str) -> Self {
        Self { resource, namespace: namespace.into(), name: name.into() }
    }

    /// Names a cluster-wide object.
    pub fn cluster(resource: Resource, name: &str) -> Self {
        Self::new(resource, "", name)
    }

    /// Another object of the same namespace.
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
