//! Work queue keys: the name of a controller, and the object that it is to reconcile.

use std::fmt;

use crate::resource::ObjectRef;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Controller {
    /// Rolls out Deployments by scaling ReplicaSets.
    Deployment,
    /// Maintains the desired number of pods for ReplicaSets.
    ReplicaSet,
    /// Maintains the desired number of pods for ReplicationControllers.
    ReplicationController,
    /// Manages pods with a stable ordinal, name and storage.
    StatefulSet,
    /// Runs a pod on each node.
    DaemonSet,
    /// Detects unreachable nodes, taints them and evicts their pods.
    NodeLifecycle,
    /// Allocates pod CIDRs to nodes. One key covers all nodes.
    NodeIpam,
    /// Renews node Leases, for clients that read node heartbeats from them.
    NodeLease,
    /// Maintains the EndpointSlices of Services.
    EndpointSlice,
    /// Mirrors user-managed Endpoints to EndpointSlices.
    EndpointSliceMirroring,
    /// Maintains the legacy Endpoints of Services.
    Endpoints,
    /// Maintains the IPAddress objects that show which Service has each cluster IP.
    IpAddress,
    /// Maintains the ServiceCIDRs from which cluster IPs are allocated.
    ServiceCidr,
    /// Reports the parts of the user's DNS configuration that the nodes do not support.
    NameRules,
    /// Empties namespaces that are being deleted.
    Namespace,
    /// Deletes dependents according to their owner references.
    GarbageCollector,
    /// Creates the default ServiceAccount in each namespace.
    ServiceAccount,
    /// Deletes the custom resources of a CustomResourceDefinition that is being deleted.
    Definition,
    /// Publishes the API server's CA in each namespace.
    RootCa,
    /// Binds claims to volumes, and requests the provisioning and deletion of volumes.
    VolumeBinding,
    /// Requests that volumes be attached and detached, and lists the attached volumes in the node status.
    VolumeAttachment,
    /// Creates the claims for generic ephemeral volumes.
    EphemeralVolume,
    /// Creates ResourceClaims from pods' templates, and deallocates devices that are no longer used.
    DeviceClaim,
    /// Creates the default StorageClass, IngressClass and GatewayClass.
    DefaultClass,
    /// Computes the usage of new ResourceQuotas.
    ResourceQuota,
    /// Runs pods until enough of them have succeeded.
    Job,
    /// Creates Jobs on a schedule.
    CronJob,
    /// Scales workloads for HorizontalPodAutoscalers.
    Autoscaler,
    /// Reports whether a ClusterNetworkPolicy is supported.
    ClusterPolicy,
    /// Fills in the rules of aggregated ClusterRoles.
    ClusterRoleAggregation,
    /// Deletes pods that no node will ever report on again. One cluster-wide key deletes the oldest terminated pods.
    PodGc,
    /// Reports type checking warnings in the status of admission policies.
    PolicyTypes,
    /// Computes how many disruptions a PodDisruptionBudget allows, and resets the disruption condition of pods that
    /// were not deleted after all.
    Disruption,
    /// Reports FlowSchemas that refer to a missing priority level.
    FlowSchema,
    /// Populates service account token Secrets.
    AccountSecret,
    /// Prevents the deletion of claims and volumes that are in use.
    StorageProtection,
    /// Assigns node addresses to LoadBalancer Services. One key covers all Services.
    ServiceLb,
    /// Runs the ingress proxy while any Ingress exists.
    IngressDaemon,
    /// Records which namespace owns each host, and the cluster's address ranges, for the proxy and ACME.
    IngressHosts,
    /// Grants the proxy access to the Secrets that a namespace's Ingresses refer to.
    IngressSecrets,
    /// Publishes addresses in the Ingress status. One key covers all Ingresses, and each Ingress has a key for its own
    /// changes.
    IngressStatus,
    /// Maintains the status of GatewayClasses.
    GatewayClass,
    /// Maintains the addresses and listener status of Gateways. One key covers all Gateways, and each Gateway has a key
    /// for its routes.
    GatewayStatus,
    /// Reports which Gateways accept a route.
    Route,
}

/// A work queue key: a controller and the object to reconcile.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    pub controller: Controller,
    pub object: ObjectRef,
}

impl Key {
    pub fn new(controller: Controller, object: ObjectRef) -> Self {
        Self { controller, object }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {}", self.controller, self.object)
    }
}
