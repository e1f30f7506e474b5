//! Schedules a batch of pods.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::candidate::Candidate;
use crate::classes::{CachedUnfit, ClassCache, PodClass};
use crate::cluster::changes::NodeChange;
use crate::cluster::pod_counts::PodIdentity;
use crate::cluster::topology::ZONE;
use crate::cluster::{Assignment, Cluster, NodeId};
use crate::decision::{Decision, Preemption, Reason, Reasons, Unfit, Victim};
use crate::preemption::{self, Plan};
use crate::profiles::Plugin;
use crate::ranking::term;
use crate::ranking::term::Term;

impl Cluster {
    /// Schedules the pods in order, using and updating the cached rankings in `classes`.
    pub(crate) fn schedule(&mut self, batch: &[Candidate<'_>], classes: &mut ClassCache) -> Vec<Decision> {
        classes.batch += 1;
        batch.iter().map(|candidate| self.schedule_and_track(candidate, classes)).collect()
    }

    /// Schedules one pod, and records whether it releases a reservation on another node.
    fn schedule_and_track(&mut self, candidate: &Candidate<'_>, classes: &mut ClassCache) -> Decision {
        let uid = candidate.meta.uid.as_str();
        let before = self.placed(uid).map(|placed| placed.node);
        let decision = self.schedule_one(candidate, classes);
        self.has_freed |= before.is_some() && before != self.placed(uid).map(|placed| placed.node);
        decision
    }

    fn schedule_one(&mut self, candidate: &Candidate<'_>, classes: &mut ClassCache) -> Decision {
        let Candidate { meta, pod, demand, .. } = *candidate;
        let nominated = self.withdraw(candidate);
        if classes.is_full() {
            self.evict_idle_classes(classes);
        }
        let terms = self.terms(candidate);
        let batch = classes.batch;
        let class = classes.get_or_insert(demand, terms, candidate.profile);
        for node in class.take_devices(demand) {
            self.find(&node).into_iter().for_each(|id| self.changes.record(id, NodeChange::Contents));
        }
        class.ranking.catch_up(demand, self);
        let retained = nominated.filter(|id| class.ranking.accepts(*id));
        if let Some(id) = retained.or_else(|| class.ranking.best()) {
            self.place_pod(meta, pod, id, Assignment::Bound);
            return Decision::Bind { node: self.node(id).name.clone() };
        }
        if let Some(id) = nominated.filter(|id| preemption::is_under_way(self, &class.ranking, candidate, *id)) {
            self.place_pod(meta, pod, id, Assignment::Nominated);
            return Decision::Wait;
        }
        match class.last_unfit.as_ref().filter(|last| last.applies_to(candidate, batch)) {
            Some(last) => Decision::Unfit { class: class.number, why: last.unfit.clone() },
            None => self.handle_unfit(candidate, class, batch),
        }
    }

    /// Evicts idle classes, and drops the topologies and counters that only they used.
    fn evict_idle_classes(&mut self, classes: &mut ClassCache) {
        classes.halve();
        let labels: BTreeSet<&str> = classes.terms().map(|term| term.topology_key.as_str()).chain([ZONE]).collect();
        self.topologies.retain(|label, _| labels.contains(label.as_str()));
        self.pod_counts
            .forget_unused(&classes.terms().flat_map(|term| &term.counted).map(|(counter, _)| *counter).collect());
    }

    /// Releases a pod's reservation, and returns the node that it was placed on or nominated for.
    fn withdraw(&mut self, candidate: &Candidate<'_>) -> Option<NodeId> {
        let uid = candidate.meta.uid.as_str();
        match self.placed(uid).map(|placed| placed.node) {
            Some(node) => {
                self.remove_pod(uid);
                Some(node)
            }
            None => self.find(candidate.pod.nominated_node.as_deref()?),
        }
    }

    fn terms(&mut self, candidate: &Candidate<'_>) -> Vec<Term> {
        let (identity, demand, profile) = (PodIdentity::of(candidate.meta), candidate.demand, candidate.profile);
        let is_unpinned = demand.target_node().is_none();
        let has_own_constraints = demand.pod_rules.as_ref().is_some_and(|rules| !rules.spread.is_empty());
        let is_spread = !has_own_constraints
            && match &profile.default_constraints {
                None => is_unpinned && self.topology(ZONE).domain_count() > 1,
                Some(constraints) => !constraints.is_empty(),
            };
        let peers = if is_spread { self.peers.selector_for(demand.group, &identity) } else { None };
        let mut terms = term::terms_for_pod(&mut self.pod_counts, &identity, demand, peers, profile);
        // Preferences are irrelevant for a pod that is pinned to one node.
        terms.retain(|term| if term.is_required() { !profile.off.contains(&term.plugin()) } else { is_unpinned });
        terms.iter().for_each(|term| _ = self.topology(&term.topology_key));
        terms
    }

    /// Handles a pod that fits no node: preempts, or reports why that is not possible.
    fn handle_unfit(&mut self, candidate: &Candidate<'_>, class: &mut PodClass, batch: u64) -> Decision {
        let (nodes, reasons) = self.reasons(candidate, class, batch);
        let planned = if !candidate.pod.preempts {
            Err(Preemption::Never)
        } else if candidate.profile.off.contains(&Plugin::DefaultPreemption) {
            Err(Preemption::Off)
        } else {
            preemption::plan(self, &class.ranking, &mut class.preemption_candidates, candidate)
                .map_err(Preemption::Fails)
        };
        match planned {
            Ok(plan) => {
                let unfit = Arc::new(Unfit { nodes, reasons, preemption: Preemption::Succeeds });
                self.preempt(candidate, &plan, unfit)
            }
            Err(preemption) => {
                let unfit = Arc::new(Unfit { nodes, reasons, preemption });
                class.last_unfit = Some(CachedUnfit { batch, preempts: preempts(candidate), unfit: unfit.clone() });
                Decision::Unfit { class: class.number, why: unfit }
            }
        }
    }

    /// Returns the node count and the reasons why the pod does not fit. All nodes are checked at most once per class
    /// and batch.
    fn reasons(&self, candidate: &Candidate<'_>, class: &mut PodClass, batch: u64) -> (usize, Reasons) {
        if let Some((_, nodes, reasons)) = class.reasons.as_ref().filter(|(known, ..)| *known == batch) {
            return (*nodes, reasons.clone());
        }
        let nodes = self.node_count;
        let reasons_for = |id: NodeId| {
            let node = self.node_with_attributes(id).map(|(node, _)| node);
            node.map(|node| class.ranking.reasons(candidate.demand, node, id)).unwrap_or_default()
        };
        let mut reasons = Reasons::new();
        let mut count = |reason: Reason, nodes: usize| *reasons.entry(reason).or_default() += nodes;
        match candidate.demand.target_node() {
            None => {
                self.nodes_with_attributes().flat_map(|(id, ..)| reasons_for(id)).for_each(|reason| count(reason, 1))
            }
            // Checks only the pinned node, because a DaemonSet has one such pod per node.
            Some(name) => {
                let pinned = self.find(name).filter(|id| self.node_with_attributes(*id).is_some());
                pinned.into_iter().flat_map(reasons_for).for_each(|reason| count(reason, 1));
                let others = nodes - usize::from(pinned.is_some());
                if others > 0 {
                    count(Reason::Selector, others);
                }
            }
        }
        class.reasons = Some((batch, nodes, reasons.clone()));
        (nodes, reasons)
    }

    fn preempt(&mut self, candidate: &Candidate<'_>, plan: &Plan, unfit: Arc<Unfit>) -> Decision {
        let victims = plan.victims.iter().filter_map(|uid| self.victim(uid)).collect();
        plan.victims.iter().for_each(|uid| self.mark_preempted(uid));
        self.place_pod(candidate.meta, candidate.pod, plan.node, Assignment::Nominated);
        self.search_from = plan.node + 1;
        Decision::Preempt { node: self.node(plan.node).name.clone(), victims, why: unfit }
    }

    fn victim(&self, uid: &Arc<str>) -> Option<Victim> {
        let placed = self.placed(uid).filter(|placed| placed.assignment == Assignment::Bound)?;
        let namespace = placed.member.identity.namespace.clone();
        Some(Victim { uid: uid.clone(), namespace, name: placed.name.to_string() })
    }
}

impl CachedUnfit {
    /// Whether this cached result also applies to the candidate. Within a batch, free capacity only shrinks.
    fn applies_to(&self, candidate: &Candidate<'_>, batch: u64) -> bool {
        self.preempts == preempts(candidate) && (self.batch == batch || !candidate.is_due)
    }
}

fn preempts(candidate: &Candidate<'_>) -> Option<i32> {
    candidate.pod.preempts.then_some(candidate.pod.priority)
}
