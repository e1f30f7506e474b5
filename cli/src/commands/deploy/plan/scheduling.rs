//! Simulates scheduling new pods, using the cluster's own scheduler with the current nodes, pods and profiles.
//!
//! Volume and device claims are ignored, because it is not known here which nodes can satisfy them.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Result;
use serde_json::{Value, json};
use xebec_controllers::workloads::rollout_limits::RolloutLimits;
use xebec_model::Object;
use xebec_model::pod::PodInfo;
use xebec_scheduler::profiles::{Profile, for_pod};
use xebec_scheduler::{
    Candidate, Decision, NodeState, PodRequirements, Reason, Reasons, Resources, Snapshot, Unfit, filter,
};

use super::growth::{PodCount, PodGrowth};

/// Scheduler profiles by scheduler name.
pub(super) type Profiles = BTreeMap<String, Arc<Profile>>;

/// The nodes and pods of the simulation.
#[derive(Default)]
pub(super) struct SchedulingSimulation {
    snapshot: Snapshot,
    /// `None` if the profiles are unknown; the default profile then applies to all pods.
    profiles: Option<Profiles>,
    /// Number of simulated pods created so far.
    created: usize,
}

/// The scheduling result for the pods that one change creates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct SchedulingResult {
    /// Number of new pods.
    pub(super) pods: usize,
    /// Their total requests.
    pub(super) requests: Resources,
    /// Number of unschedulable pods.
    pub(super) unschedulable: usize,
    /// The scheduler's message for them.
    pub(super) message: String,
    /// Whether the rollout is blocked as a result, so that old pods keep their resources.
    pub(super) is_stuck: bool,
    /// Number of lower-priority pods that would be preempted.
    pub(super) preempted: usize,
    /// The scheduler's name if it is not the built-in one. Whether it would place the pods is unknown.
    pub(super) other_scheduler: Option<String>,
}

impl SchedulingSimulation {
    pub(super) fn add_node(&mut self, node: Value) -> Result<()> {
        let node = Object::from_value(node)?;
        if let Some(info) = node.node() {
            self.snapshot.apply_node(&node.meta().name, &node.meta().labels, info);
        }
        Ok(())
    }

    /// Adds a pod. An unscheduled pod uses no resources.
    pub(super) fn add_pod(&mut self, pod: Value) -> Result<()> {
        let pod = Object::from_value(pod)?;
        if let Some(info) = pod.pod() {
            self.snapshot.apply_pod(pod.meta(), info);
        }
        Ok(())
    }

    /// Sets the scheduler profiles; with `None`, the default profile applies to all pods.
    pub(super) fn set_profiles(&mut self, profiles: Option<Profiles>) {
        self.profiles = profiles;
    }

    /// Returns the number of schedulable nodes and their free resources.
    pub(super) fn free_capacity(&self) -> (usize, Resources) {
        let (mut nodes, mut free_capacity) = (0, Resources::default());
        for node in self.snapshot.nodes() {
            let open = node.offer.as_ref().filter(|offer| offer.ready && !offer.unschedulable);
            let Some(offer) = open.filter(|offer| offer.taints.is_empty()) else { continue };
            nodes += 1;
            let rest = |offered: i64, requested: i64| offered.saturating_sub(requested).max(0);
            free_capacity.milli_cpu += rest(offer.allocatable.milli_cpu, node.requested.milli_cpu);
            free_capacity.memory += rest(offer.allocatable.memory, node.requested.memory);
        }
        (nodes, free_capacity)
    }

    /// Schedules the pods of a change, and removes the pods that they replace, whose UIDs are `old`.
    pub(super) fn schedule_growth(&mut self, growth: &PodGrowth, old: Vec<String>) -> Result<SchedulingResult> {
        let pod = Object::from_value(growth.pod.clone())?;
        let Some(info) = pod.pod() else { return Ok(SchedulingResult::default()) };
        let mut fit = match (self.profile_of(info), growth.count) {
            (Some(profile), PodCount::Exactly(count)) => self.roll(growth, count, old, &profile)?,
            (Some(profile), PodCount::OnePerNode) => self.on_each_node(growth, &old, &profile)?,
            (None, count) => self.defer_to_other_scheduler(info, count),
        };
        let requests = &info.demand.requests;
        let total_for = |amount: i64| amount.saturating_mul(i64::try_from(fit.pods).unwrap_or(i64::MAX));
        fit.requests = Resources {
            milli_cpu: total_for(requests.milli_cpu),
            memory: total_for(requests.memory),
            ..Resources::default()
        };
        Ok(fit)
    }

    /// Returns the pod's profile, or `None` if another scheduler places it. A pod with `nodeName` needs no scheduler.
    fn profile_of(&self, pod: &PodInfo) -> Option<Arc<Profile>> {
        let known = self.profiles.as_ref().filter(|_| pod.node.is_none());
        known.map_or(Some(Profile::standard()), |known| for_pod(known, pod)).cloned()
    }

    /// Returns the result for pods of another scheduler. The old pods stay, because it is unknown whether any would be
    /// removed.
    fn defer_to_other_scheduler(&self, pod: &PodInfo, count: PodCount) -> SchedulingResult {
        let pods = match count {
            PodCount::Exactly(count) => count,
            PodCount::OnePerNode => self.nodes_for(&pod.demand).len(),
        };
        SchedulingResult {
            pods,
            other_scheduler: pod.other_scheduler.as_deref().map(str::to_owned),
            ..SchedulingResult::default()
        }
    }

    /// Simulates a rolling update: adds pods up to maxSurge and removes old ones up to maxUnavailable, until nothing
    /// changes.
    fn roll(
        &mut self,
        growth: &PodGrowth,
        count: usize,
        mut old: Vec<String>,
        profile: &Arc<Profile>,
    ) -> Result<SchedulingResult> {
        let RolloutLimits { surge, unavailable } = growth.pace.unwrap_or(RolloutLimits { surge: 0, unavailable: 0 });
        let (mut fit, mut placed) = (SchedulingResult { pods: count, ..SchedulingResult::default() }, 0);
        loop {
            let before = (placed, old.len());
            let more = (count + surge).saturating_sub(old.len() + placed).min(count - placed);
            placed += self.fill(&growth.pod, more, profile, &mut fit)?;
            let spare = (old.len() + placed).saturating_sub(count.saturating_sub(unavailable)).min(old.len());
            for uid in old.drain(..spare) {
                self.snapshot.remove_pod(&uid);
            }
            if before == (placed, old.len()) {
                (fit.unschedulable, fit.is_stuck) = (count - placed, !old.is_empty());
                return Ok(fit);
            }
        }
    }

    /// Schedules up to `limit` pods and returns how many were placed. Stops at the first that does not fit, because the
    /// rest are identical.
    fn fill(&mut self, pod: &Value, limit: usize, profile: &Arc<Profile>, fit: &mut SchedulingResult) -> Result<usize> {
        for placed in 0..limit {
            let pod = self.new_pod(pod, None)?;
            let Some(candidate) = Candidate::new(&pod) else { return Ok(placed) };
            match self.snapshot.schedule(&[Candidate { profile, ..candidate }]).pop() {
                Some(Decision::Preempt { victims, .. }) => fit.preempted += victims.len(),
                Some(Decision::Unfit { why, .. }) => {
                    fit.message = why.to_string();
                    return Ok(placed);
                }
                Some(Decision::Bind { .. } | Decision::Wait) | None => {}
            }
        }
        Ok(limit)
    }

    /// Places one pod on each node that would accept it if the node were empty.
    fn on_each_node(&mut self, growth: &PodGrowth, old: &[String], profile: &Arc<Profile>) -> Result<SchedulingResult> {
        let removes_old_first = growth.pace.is_some_and(|pace| pace.surge == 0);
        if removes_old_first {
            self.remove(old);
        }
        let sample = self.new_pod(&growth.pod, None)?;
        let Some(info) = sample.pod() else { return Ok(SchedulingResult::default()) };
        let nodes = self.nodes_for(&info.demand);
        let (mut fit, mut reasons) =
            (SchedulingResult { pods: nodes.len(), ..SchedulingResult::default() }, Reasons::new());
        for node in &nodes {
            let failed_filters = |node: &NodeState| filter::reasons(&info.demand, node, profile);
            let failed_filters = self.snapshot.node_by_name(node).map(failed_filters).unwrap_or_default();
            if failed_filters.is_empty() {
                let pod = self.new_pod(&growth.pod, Some(&**node))?;
                self.snapshot.apply_pod(pod.meta(), pod.pod().unwrap_or(info));
            }
            fit.unschedulable += usize::from(!failed_filters.is_empty());
            failed_filters.into_iter().for_each(|reason| *reasons.entry(reason).or_default() += 1);
        }
        if !removes_old_first {
            self.remove(old);
        }
        if fit.unschedulable > 0 {
            fit.message = Unfit { nodes: fit.unschedulable, reasons, ..Unfit::default() }.to_string();
        }
        Ok(fit)
    }

    /// Returns the nodes for which a DaemonSet creates such pods. The DaemonSet controller ignores profiles.
    fn nodes_for(&self, demand: &PodRequirements) -> Vec<Arc<str>> {
        let failed_filters = |node: &NodeState| filter::reasons(demand, node, Profile::standard());
        let eligible = self.snapshot.nodes().filter(|node| failed_filters(node).iter().all(is_capacity_reason));
        eligible.map(|node| node.name.clone()).collect()
    }

    fn remove(&mut self, pods: &[String]) {
        for uid in pods {
            self.snapshot.remove_pod(uid);
        }
    }

    /// Creates another copy of the pod with a unique name, optionally bound to a node.
    fn new_pod(&mut self, pod: &Value, node: Option<&str>) -> Result<Object> {
        self.created += 1;
        let mut pod = pod.clone();
        let name = format!("new-{}", self.created);
        (pod["metadata"]["uid"], pod["metadata"]["name"]) = (json!(name), json!(name));
        if let Some(node) = node {
            pod["spec"]["nodeName"] = json!(node);
        }
        Ok(Object::from_value(pod)?)
    }
}

/// Whether the reason depends only on the other pods on the node.
fn is_capacity_reason(reason: &Reason) -> bool {
    matches!(reason, Reason::TooManyPods | Reason::Insufficient { .. } | Reason::HostPorts)
}

#[cfg(test)]
mod tests {
    use xebec_kinds::ApiPodValidator;
    use xebec_scheduler::profiles::read;

    use super::*;

    /// A node with 2 CPUs.
    fn node(name: &str) -> Value {
        let allocatable = json!({"cpu": "2", "memory": "4Gi", "pods": "10"});
        let status = json!({"allocatable": allocatable, "conditions": [{"type": "Ready", "status": "True"}]});
        json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": status})
    }

    /// A pod that requests 1 CPU.
    fn pod(uid: &str, node: Option<&str>) -> Value {
        let resources = json!({"requests": {"cpu": "1", "memory": "1Gi"}});
        let spec = json!({"containers": [{"name": "c", "resources": resources}], "nodeName": node});
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": uid, "namespace": "shop", "uid": uid}, "spec": spec})
    }

    /// Two nodes and one pod.
    fn simulation() -> SchedulingSimulation {
        let mut simulation = SchedulingSimulation::default();
        ["n1", "n2"].iter().for_each(|name| simulation.add_node(node(name)).unwrap());
        simulation.add_pod(pod("old", Some("n1"))).unwrap();
        simulation
    }

    fn growth(count: PodCount, pace: Option<(usize, usize)>) -> PodGrowth {
        let pace = pace.map(|(surge, unavailable)| RolloutLimits { surge, unavailable });
        PodGrowth { pod: pod("new", None), count, pace }
    }

    #[test]
    fn pods_fit_while_nodes_have_free_capacity() {
        let mut simulation = simulation();
        let (nodes, free) = simulation.free_capacity();
        assert_eq!((nodes, free.milli_cpu, free.memory), (2, 3000, 7 << 30));
        let fit = simulation.schedule_growth(&growth(PodCount::Exactly(2), None), Vec::new()).unwrap();
        assert_eq!((fit.pods, fit.unschedulable, fit.requests.milli_cpu), (2, 0, 2000));
        let fit = simulation.schedule_growth(&growth(PodCount::Exactly(2), None), Vec::new()).unwrap();
        assert_eq!((fit.unschedulable, fit.is_stuck), (1, false));
        assert!(fit.message.starts_with("0/2 nodes are available: 2 Insufficient cpu."), "{}", fit.message);
    }

    #[test]
    fn pods_use_the_profile_of_their_scheduler_name() {
        let document = "apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
profiles: [{schedulerName: loose, plugins: {filter: {disabled: [{name: NodeResourcesFit}]}}}]";
        let profiles = read(&json!({"data": {"config.yaml": document}}), &ApiPodValidator);
        // Two CPUs are free, both on n2.
        let fit = |profiles: Option<&Profiles>, count: PodCount, scheduler: &str| {
            let (mut simulation, mut growth) = (simulation(), growth(count, None));
            simulation.set_profiles(profiles.cloned());
            simulation.add_pod(pod("full", Some("n1"))).unwrap();
            growth.pod["spec"]["schedulerName"] = json!(scheduler);
            let fit = simulation.schedule_growth(&growth, Vec::new()).unwrap();
            (fit.pods, fit.unschedulable, fit.other_scheduler)
        };
        for (count, pods, unschedulable) in [(PodCount::Exactly(3), 3, 1), (PodCount::OnePerNode, 2, 1)] {
            assert_eq!(fit(Some(&profiles), count, "loose"), (pods, 0, None));
            assert_eq!(fit(Some(&profiles), count, "default-scheduler"), (pods, unschedulable, None));
            assert_eq!(fit(Some(&profiles), count, "mine"), (pods, 0, Some("mine".to_owned())));
            assert_eq!(fit(None, count, "loose"), (pods, unschedulable, None), "the profiles are not known");
        }
    }

    #[test]
    fn pod_with_node_name_needs_no_scheduler() {
        let (mut simulation, mut growth) = (simulation(), growth(PodCount::Exactly(1), None));
        simulation.set_profiles(Some(Profiles::new()));
        (growth.pod["spec"]["schedulerName"], growth.pod["spec"]["nodeName"]) = (json!("mine"), json!("n1"));
        assert_eq!(simulation.schedule_growth(&growth, Vec::new()).unwrap().other_scheduler, None);
    }

    #[test]
    fn rollout_needs_surge_capacity_unless_max_unavailable_allows() {
        let full = || {
            let mut simulation = simulation();
            ["a", "b", "c"].iter().zip(["n1", "n2", "n2"]).for_each(|(uid, node)| {
                simulation.add_pod(pod(uid, Some(node))).unwrap();
            });
            simulation
        };
        let old = || vec!["old".to_owned()];
        let fit = full().schedule_growth(&growth(PodCount::Exactly(1), Some((1, 0))), old()).unwrap();
        assert_eq!((fit.unschedulable, fit.is_stuck), (1, true));
        let fit = full().schedule_growth(&growth(PodCount::Exactly(1), Some((0, 1))), old()).unwrap();
        assert_eq!((fit.unschedulable, fit.is_stuck), (0, false));
    }

    #[test]
    fn daemon_set_needs_capacity_on_each_eligible_node() {
        let mut simulation = simulation();
        simulation.add_pod(pod("a", Some("n1"))).unwrap();
        let mut tainted = node("n3");
        tainted["spec"] = json!({"taints": [{"key": "gpu", "effect": "NoSchedule"}]});
        simulation.add_node(tainted).unwrap();
        let fit = simulation.schedule_growth(&growth(PodCount::OnePerNode, None), Vec::new()).unwrap();
        assert_eq!((fit.pods, fit.unschedulable), (2, 1));
        assert!(fit.message.starts_with("0/1 nodes are available: 1 Insufficient cpu"), "{}", fit.message);
    }
}
