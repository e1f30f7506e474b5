//! Instructions from the masters to this node, in the order in which they were sent.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Pod;
use xebec_node_plan::network::addresses::RangesV6;
use xebec_proto::v1::{
    ClaimedVolume, DeviceClaim, NetworkChange, OpenStream, PodRemoved, Reference, RemoveVolume, StorageDrivers,
    StorageNoted,
};

use super::StreamDialer;

/// One work item. Each states a desired state, so handling it twice is harmless.
#[derive(Debug)]
pub enum Work {
    /// The latest state of a pod that is bound to this node. If it has `metadata.deletionTimestamp`, it must be
    /// stopped.
    Pod {
        /// The cluster revision of this state of the pod.
        revision: u64,
        pod: Box<Pod>,
        /// The ConfigMaps and Secrets that it refers to and that exist.
        references: Vec<Reference>,
        /// The volumes bound to its PersistentVolumeClaims.
        volumes: Vec<ClaimedVolume>,
        /// Its ResourceClaims.
        device_claims: Vec<DeviceClaim>,
        /// The runtime handler from its RuntimeClass.
        handler: Option<String>,
        /// Whether its node selector or affinity does not match this node.
        means_other_nodes: bool,
    },
    /// The pod object was deleted; anything of it that still runs must be stopped.
    PodRemoved(PodRemoved),
    /// A ConfigMap or Secret that a pod on this node uses was created, changed or deleted (`json` is then empty).
    Reference {
        /// The revision of the change.
        revision: u64,
        /// Its new content.
        reference: Reference,
    },
    /// The settings of the cluster's CSI drivers, replacing any earlier ones. Sent before the pods.
    StorageDrivers(StorageDrivers),
    /// The masters have acknowledged which volumes are in use. The results of attaching them were sent earlier.
    StorageNoted(StorageNoted),
    /// A volume was deleted, and its directory on this node must be removed.
    RemoveVolume(RemoveVolume),
    /// The full state has been sent. Pods whose UID is not in `pods` are no longer bound to this node.
    Synced {
        /// The revision of that state.
        revision: u64,
        /// The UIDs of all pods bound to this node.
        pods: BTreeSet<String>,
    },
    /// A client has requested a pod's logs, or to run a command in it: dial the master and serve the stream.
    OpenStream(OpenStream, StreamDialer),
}

/// Network updates from the masters, in the order in which they were sent.
#[derive(Debug)]
pub enum NetworkUpdate {
    /// A full snapshot follows; it ends with `snapshot_complete`.
    Resync,
    /// One item of a snapshot, or an incremental change.
    Change(Box<NetworkChange>),
    /// The cluster's IPv6 CIDRs. A master sends them at the start of each session; one that does not may not know them
    /// yet.
    RangesV6(RangesV6),
    /// The pod with this UID was deleted from the cluster; anything of it that still runs is being stopped.
    PodGone(String),
    /// The pod exists in the cluster again: it is a static pod of this node, and has kept running.
    PodBack(String),
}
