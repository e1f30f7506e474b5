//! What the masters ask of this node, in the order in which they asked.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Pod;
use xebec_node_plan::addresses::RangesV6;
use xebec_proto::v1::{
    ClaimedVolume, DeviceClaim, NetworkChange, OpenStream, PodRemoved, Reference, RemoveVolume, StorageDrivers,
    StorageNoted,
};

use super::StreamDialer;

/// One thing to do. Every item states what should be, so doing it twice does no harm.
#[derive(Debug)]
pub enum Work {
    /// A pod bound to this node, at its newest; with `metadata.deletionTimestamp` it is to be stopped.
    Pod {
        /// The revision that this state of the pod has in the cluster.
        revision: u64,
        /// The pod itself.
        pod: Box<Pod>,
        /// Its ConfigMaps and Secrets that exist.
        references: Vec<Reference>,
        /// The volumes that its claims have got.
        volumes: Vec<ClaimedVolume>,
        /// The ResourceClaims that it has.
        device_claims: Vec<DeviceClaim>,
        /// The handler that its RuntimeClass names.
        handler: Option<String>,
        /// Its node selector or affinity does not mean this node.
        means_other_nodes: bool,
    },
    /// The pod object is gone: whatever still runs of it must stop.
    PodRemoved(PodRemoved),
    /// A ConfigMap or Secret that a pod of this node uses has changed, appeared or gone (`json` is empty then).
    Reference {
        /// The revision of the change.
        revision: u64,
        /// Its new content.
        reference: Reference,
    },
    /// What the cluster's storage drivers expect, in place of what was said before. It comes before the pods.
    StorageDrivers(StorageDrivers),
    /// The masters have noted which volumes are in use. What has come of attaching them was said before.
    StorageNoted(StorageNoted),
    /// A volume is deleted: the directory that is kept for it must go.
    RemoveVolume(RemoveVolume),
    /// The whole state has been sent. Pods whose uid is not in `pods` are not bound to this node any more.
    Synced {
        /// The revision that the state is of.
        revision: u64,
        /// The uids of all pods bound to this node.
        pods: BTreeSet<String>,
    },
    /// Somebody wants a pod's logs, or to run a command in it: dial, and serve.
    OpenStream(OpenStream, StreamDialer),
}

/// What the masters say about the network, in the order in which they said it.
#[derive(Debug)]
pub enum NetworkUpdate {
    /// A whole state follows; it ends with `snapshot_complete`.
    Resync,
    /// One item of it, or a change.
    Change(Box<NetworkChange>),
    /// The cluster has these ranges of IPv6. A master says it whenever a session with it begins; one that says nothing may not know yet.
    RangesV6(RangesV6),
    /// The pod of this uid is gone from the cluster; what still runs of it is being stopped.
    PodGone(String),
    /// It is there again: it is from a file of this node, and has run on.
    PodBack(String),
}
