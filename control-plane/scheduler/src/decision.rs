//! The scheduler's output: a node for a pod, or the reasons why none fits.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// The scheduling decision for one pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Bind the pod to this node. The snapshot counts it there from now on.
    Bind { node: Arc<str> },
    /// No node fits now.
    Unfit {
        /// Pods with the same class number fit, or fail to fit, for the same reasons.
        class: u64,
        /// Why the pod fits no node.
        why: Arc<Unfit>,
    },
    /// Nominate this node and reserve it for the pod. It fits once the victims, and any pods already terminating, are
    /// removed.
    Preempt {
        node: Arc<str>,
        /// The lower-priority pods to preempt.
        victims: Vec<Victim>,
        /// Why the pod does not fit yet.
        why: Arc<Unfit>,
    },
    /// The pod keeps waiting for the victims of its preemption to terminate.
    Wait,
}

/// A pod to preempt in favour of a higher-priority pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Victim {
    pub uid: Arc<str>,
    pub namespace: String,
    pub name: String,
}

/// How a cluster change may affect unschedulable pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ChangeEffect {
    /// Unschedulable pods remain unschedulable.
    None,
    /// A pod was added to a node, which may satisfy pod affinity or topology spread.
    PodCame,
    /// A pod was removed from a node, which may free resources.
    PodGone,
    /// Claimable devices were released or changed.
    DeviceFree,
    /// Any pod may fit now.
    MayFit,
}

/// Why a pod does not fit on one node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// The node is cordoned.
    Unschedulable,
    /// The node is not ready.
    NotReady,
    /// The pod requests a different node by name.
    NodeName,
    /// The pod does not tolerate this taint.
    Taint { key: String, value: String },
    /// The node's labels do not match the pod's node selector or node affinity.
    Selector,
    /// The node's labels do not match the scheduler profile's `addedAffinity`.
    AddedAffinity,
    /// The node does not support user namespaces.
    NoOwnUsers,
    /// A volume of the pod is not accessible from the node.
    VolumeElsewhere,
    /// The node is not in the zone of one of the pod's volumes.
    VolumeZone,
    /// A claim of the pod has no matching volume, and none can be provisioned on the node.
    NoVolume,
    /// A volume could be provisioned on the node, but the CSI driver lacks the capacity.
    NoStorage,
    /// The node has reached a CSI driver's volume limit.
    TooManyVolumes,
    /// Another pod uses one of the pod's `ReadWriteOncePod` claims.
    ClaimInUse,
    /// The devices allocated to one of the pod's claims are not accessible from the node.
    DevicesElsewhere,
    /// No devices can be allocated for the pod's claims.
    NoDevices,
    /// The device search was abandoned because there are too many combinations.
    DevicesUnknown,
    /// No node can fit yet, for this node-independent reason.
    Everywhere(String),
    /// A host port is in use.
    HostPorts,
    /// Placing the pod there would exceed a topology spread constraint's `maxSkew`.
    TopologySpread,
    /// The node lacks the topology key of a spread constraint.
    TopologyLabel,
    /// The pod's required affinity is not satisfied.
    PodAffinity,
    /// The pod's required anti-affinity is violated.
    PodAntiAffinity,
    /// The required anti-affinity of an existing pod is violated.
    ExistingAntiAffinity,
    /// The node has reached its pod limit.
    TooManyPods,
    /// The node has too little of this resource left.
    Insufficient { resource: String },
    /// The pod would not fit even after preemption.
    NoHelp,
    /// The node has no pods of lower priority.
    NoVictims,
}

impl Reason {
    /// Whether such a change may resolve this reason.
    pub fn is_helped_by(&self, effect: ChangeEffect) -> bool {
        match effect {
            ChangeEffect::None => false,
            ChangeEffect::PodCame => matches!(self, Self::PodAffinity | Self::TopologySpread),
            ChangeEffect::DeviceFree => matches!(self, Self::NoDevices | Self::DevicesUnknown),
            ChangeEffect::PodGone => self.is_about_pods() || matches!(self, Self::PodAffinity | Self::TooManyVolumes),
            ChangeEffect::MayFit => true,
        }
    }

    /// Whether the reason is caused by the pods on the node or near it.
    pub(crate) fn is_about_pods(&self) -> bool {
        let is_capacity =
            matches!(self, Self::HostPorts | Self::TooManyPods | Self::Insufficient { .. } | Self::ClaimInUse);
        is_capacity || matches!(self, Self::TopologySpread | Self::PodAntiAffinity | Self::ExistingAntiAffinity)
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unschedulable => f.write_str("node(s) were unschedulable"),
            Self::NotReady => f.write_str("node(s) were not ready"),
            Self::NodeName => f.write_str("node(s) didn't match the requested node name"),
            Self::Taint { key, value } => write!(f, "node(s) had untolerated taint {{{key}: {value}}}"),
            Self::Selector => f.write_str("node(s) didn't match Pod's node affinity/selector"),
            Self::AddedAffinity => f.write_str("node(s) didn't match scheduler-enforced node affinity"),
            Self::NoOwnUsers => f.write_str("node(s) didn't support user namespaces"),
            Self::VolumeElsewhere => f.write_str("node(s) didn't match PersistentVolume's node affinity"),
            Self::VolumeZone => f.write_str("node(s) had no available volume zone"),
            Self::NoVolume => f.write_str("node(s) didn't find available persistent volumes to bind"),
            Self::NoStorage => f.write_str("node(s) did not have enough free storage"),
            Self::TooManyVolumes => f.write_str("node(s) exceed max volume count"),
            Self::ClaimInUse => f.write_str(
                "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod",
            ),
            Self::DevicesElsewhere => f.write_str("resourceclaim not available on the node"),
            Self::NoDevices => f.write_str("cannot allocate all claims"),
            Self::DevicesUnknown => f.write_str("timed out trying to allocate devices"),
            Self::Everywhere(why) => f.write_str(why),
            Self::HostPorts => f.write_str("node(s) didn't have free ports for the requested pod ports"),
            Self::TopologySpread => f.write_str("node(s) didn't match pod topology spread constraints"),
            Self::TopologyLabel => {
                f.write_str("node(s) didn't match pod topology spread constraints (missing required label)")
            }
            Self::PodAffinity => f.write_str("node(s) didn't match pod affinity rules"),
            Self::PodAntiAffinity => f.write_str("node(s) didn't match pod anti-affinity rules"),
            Self::ExistingAntiAffinity => f.write_str("node(s) didn't satisfy existing pods anti-affinity rules"),
            Self::NoHelp => f.write_str("Preemption is not helpful for scheduling"),
            Self::NoVictims => f.write_str("No preemption victims found for incoming pod"),
            Self::TooManyPods => f.write_str("Too many pods"),
            Self::Insufficient { resource } => write!(f, "Insufficient {resource}"),
        }
    }
}

/// The number of nodes for each reason.
pub type Reasons = BTreeMap<Reason, usize>;

/// The result of the preemption attempt.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Preemption {
    /// Preemption is under way.
    #[default]
    Succeeds,
    /// The pod's `preemptionPolicy` is `Never`.
    Never,
    /// Preemption is disabled in the scheduler profile.
    Off,
    /// Preemption would not help on any node.
    Fails(Reasons),
}

/// Why no node fits, counted over all nodes. Displays in kube-scheduler's format.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Unfit {
    /// The number of nodes considered.
    pub nodes: usize,
    /// Why the pod does not fit on them.
    pub reasons: Reasons,
    /// Whether preemption can make it fit, and if not, why.
    pub preemption: Preemption,
}

impl Unfit {
    /// Returns the result for a pod that fits none of the `nodes`, for a reason that neither their capacity nor
    /// preemption can change.
    pub fn everywhere(nodes: usize, message: String) -> Self {
        let preemption = Preemption::Fails(Reasons::from([(Reason::NoHelp, nodes)]));
        Self { nodes, reasons: Reasons::from([(Reason::Everywhere(message), nodes)]), preemption }
    }

    /// Whether the pod may fit after such a change.
    pub fn is_helped_by(&self, effect: ChangeEffect) -> bool {
        effect == ChangeEffect::MayFit || self.reasons.keys().any(|reason| reason.is_helped_by(effect))
    }
}

impl fmt::Display for Unfit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.nodes == 0 {
            return f.write_str("no nodes available to schedule pods");
        }
        f.write_str(&format_reasons(self.nodes, &self.reasons))?;
        match &self.preemption {
            Preemption::Succeeds | Preemption::Off => Ok(()),
            Preemption::Never => f.write_str(" preemption: not eligible due to preemptionPolicy=Never."),
            Preemption::Fails(reasons) => write!(f, " preemption: {}", format_reasons(self.nodes, reasons)),
        }
    }
}

fn format_reasons(nodes: usize, reasons: &Reasons) -> String {
    let part = |(reason, count): (&Reason, &usize)| match reason {
        Reason::Everywhere(why) => why.clone(),
        reason => format!("{count} {reason}"),
    };
    let mut parts: Vec<String> = reasons.iter().map(part).collect();
    parts.sort();
    format!("0/{nodes} nodes are available: {}.", parts.join(", "))
}
