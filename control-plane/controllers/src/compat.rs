//! Deprecated aliases that keep renamed and moved exports working.

use std::time::Duration;

use xebec_gateway::Rejection;
use xebec_model::StringMap;
use xebec_model::selectors::LabelSelector;

use crate::state::{
    ActionFailure, MetricQuery, MetricResult, ObjectInfo, PodUsage, RouteInfo, ScaleTarget, ZoneBucket,
};
use crate::{ClockReading, Entry, ObjectEvent, ObjectRef, Outcome, Resource};

#[deprecated(note = "use `ClockReading`")]
pub use crate::ClockReading as Moment;
#[deprecated(note = "use `ClusterState`")]
pub use crate::ClusterState as World;
#[deprecated(note = "use `update_settings`")]
pub use crate::update_settings as choose;
#[deprecated(note = "use `xebec_controllers::dispatch`")]
pub mod controller {
    pub use crate::dispatch::*;
    pub use crate::dispatch::{apply_change as take_in, update_settings as choose};
    pub use crate::key::{Controller, Key};
}
#[deprecated(note = "use `xebec_controllers::workloads::daemon_set`")]
pub mod daemon_set {
    pub use crate::workloads::daemon_set::add_daemon_tolerations as tolerate;
    pub use crate::workloads::daemon_set::*;
}
#[deprecated(note = "use `xebec_controllers::network::ingress`")]
pub use crate::network::ingress;
#[deprecated(note = "use `xebec_controllers::nodes::lifecycle`")]
pub mod node_lifecycle {
    pub use crate::nodes::lifecycle::NODE_STATUS_UNKNOWN as SILENT;
    pub use crate::nodes::lifecycle::*;
}
#[deprecated(note = "use `xebec_controllers::workloads::rollout_limits`")]
pub mod pace {
    pub use crate::workloads::rollout_limits::RolloutLimits as Pace;
    pub use crate::workloads::rollout_limits::*;
}
#[deprecated(note = "use `apply_change`")]
pub use crate::apply_change as take_in;
#[deprecated(note = "use `xebec_controllers::storage::protection`")]
pub use crate::storage::protection as storage_protection;
#[deprecated(note = "use `xebec_controllers::state`")]
pub mod world {
    pub use crate::state::*;
    pub use crate::state::{
        ActionFailure as Failure, AttachmentInfo as AttachmentFacts, ClaimInfo as ClaimFacts, ClusterState as World,
        GatewayApiInfo as GatewayFacts, IngressInfo as IngressFacts, MetricResult as MetricAnswer,
        NodeInfo as NodeFacts, ObjectInfo as Facts, PodInfo as PodFacts, RouteInfo as RouteFacts,
        ScaleTarget as Scaled, VolumeInfo as VolumeFacts, ZoneBucket as ZonePlace,
    };
}

pub(crate) mod deprecated_time_aliases {
    #[deprecated(note = "use `ClockReading`")]
    pub use crate::time::ClockReading as Moment;
}

impl crate::Action {
    #[deprecated(note = "use `with_event`")]
    pub fn followed_by(self, event: ObjectEvent) -> crate::Action {
        self.with_event(event)
    }
}

impl ClockReading {
    #[deprecated(note = "use `rfc3339`")]
    pub fn stamp(&self) -> String {
        self.rfc3339()
    }
}

impl crate::ClusterState {
    #[deprecated(note = "use `terminated_pod_count`")]
    pub fn ended_pods(&self) -> usize {
        self.terminated_pod_count()
    }

    #[deprecated(note = "use `terminated_pods_in_gc_order`")]
    pub fn ended_pods_in_order(&self) -> impl Iterator<Item = &Entry> {
        self.terminated_pods_in_gc_order()
    }

    #[deprecated(note = "use `has_heartbeat`")]
    pub fn has_heard(&self, node: &str) -> bool {
        self.has_heartbeat(node)
    }

    #[deprecated(note = "use `record_heartbeat`")]
    pub fn heard(&mut self, node: &str, at: Duration) -> Option<crate::Key> {
        self.record_heartbeat(node, at)
    }

    #[deprecated(note = "use `is_namespace_terminating`")]
    pub fn is_ending(&self, namespace: &str) -> bool {
        self.is_namespace_terminating(namespace)
    }

    #[deprecated(note = "use `last_heartbeat`")]
    pub fn last_heard(&self, node: &str) -> Duration {
        self.last_heartbeat(node)
    }

    #[deprecated(note = "use `set_pod_usage`")]
    pub fn measured(&mut self, usage: impl IntoIterator<Item = (ObjectRef, PodUsage)>) {
        self.set_pod_usage(usage)
    }

    #[deprecated(note = "use `record_result`")]
    pub fn record(&mut self, key: &crate::Key, failure: Option<ActionFailure>) {
        self.record_result(key, failure)
    }

    #[deprecated(note = "use `needs_pod_usage`")]
    pub fn wants_usage(&self) -> bool {
        self.needs_pod_usage()
    }
}

impl Entry {
    #[deprecated(note = "use `uid_target`")]
    pub fn anyhow(&self) -> crate::Target {
        self.uid_target()
    }

    #[deprecated(note = "use `exact_target`")]
    pub fn exactly(&self) -> crate::Target {
        self.exact_target()
    }
}

impl Outcome {
    #[deprecated(note = "use `requeue_after`")]
    pub fn again_in(wait: Duration) -> Self {
        Self::requeue_after(wait)
    }

    #[deprecated(note = "use `requeue_within`")]
    pub fn look_again(&mut self, wait: Option<Duration>) {
        self.requeue_within(wait)
    }
}

impl ObjectInfo {
    #[deprecated(note = "use `pod_selector`")]
    pub fn chooser(&self) -> Option<&LabelSelector> {
        self.pod_selector()
    }

    #[deprecated(note = "use `selects`")]
    pub fn chooses(&self, labels: &StringMap) -> bool {
        self.selects(labels)
    }

    #[deprecated(note = "use `scale_target`")]
    pub fn scaled(&self) -> Option<&ScaleTarget> {
        self.scale_target()
    }

    #[deprecated(note = "use `ingress_controller`")]
    pub fn served_by(&self) -> Option<&str> {
        self.ingress_controller()
    }

    #[deprecated(note = "use `aggregation_selectors`")]
    pub fn summed(&self) -> &[LabelSelector] {
        self.aggregation_selectors()
    }
}

impl RouteInfo {
    #[deprecated(note = "use `rejection`")]
    pub fn refusal(&self) -> Option<&Rejection> {
        self.rejection()
    }
}

impl crate::ClusterState {
    #[deprecated(note = "use `set_metrics`")]
    pub fn answered(&mut self, results: impl IntoIterator<Item = (MetricQuery, MetricResult)>) {
        self.set_metrics(results)
    }

    #[deprecated(note = "use `zone_node_count`")]
    pub fn count_at(&self, bucket: &ZoneBucket) -> usize {
        self.zone_node_count(bucket)
    }

    #[deprecated(note = "use `referrers`")]
    pub fn naming<'a>(&'a self, object: &ObjectRef) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.referrers(object)
    }

    #[deprecated(note = "use `referrers_in`")]
    pub fn naming_in<'a>(&'a self, resource: Resource, namespace: &'a str) -> impl Iterator<Item = &'a Entry> {
        self.referrers_in(resource, namespace)
    }

    #[deprecated(note = "use `zone_nodes`")]
    pub fn nodes_at<'a>(&'a self, bucket: &ZoneBucket) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.zone_nodes(bucket)
    }

    #[deprecated(note = "use `pods_using`")]
    pub fn pods_with<'a>(&'a self, claim: &ObjectRef) -> impl Iterator<Item = &'a Entry> + use<'a> {
        self.pods_using(claim)
    }
}
