//! Scheduling a batch of pods.

use std::collections::BTreeSet;
use std::sync::Arc;

use xebec_api::fit::Demand;
use xebec_api::pod::PodFacts;
use xebec_api::scheduler_profiles::{Plugin, Profile};
use xebec_api::{Meta, Object};

use crate::census::Identity;
use crate::changes::Changed;
use crate::classes::{Class, Classes, Refusal};
use crate::decision::{Decision, Preemption, Reason, Reasons, Unfit, Victim};
use crate::preemption::{self, Plan};
use crate::snapshot::{Assignment, NodeId, Snapshot};
use crate::term::{self, Term};
use crate::topology::ZONE;

/// A pod that waits for a node.
#[derive(Clone, Copy, Debug)]
pub struct Candidate<'a> {
    /// Who it is.
    pub meta: &'a Meta,
    /// What is known of it.
    pub pod: &'a PodFacts,
    /// What it asks of a node.
    pub demand: &'a Demand,
    /// How it gets a node.
    pub profile: &'a Arc<Profile>,
    /// Whether to look at all nodes for reasons, and for less important pods, if none fits. Otherwise it is told what the last one
    /// of its class was.
    pub is_due: bool,
}

impl<'a> Candidate<'a> {
    /// A pod, to be looked at in full. `None` if that is not what the object is.
    pub fn new(object: &'a Object) -> Option<Self> {
        let pod = object.pod()?;
        Some(Self { meta: object.meta(), pod, demand: &pod.demand, profile: Profile::standard(), is_due: true })
    }
}

impl Snapshot {
    /// Decides for each pod of the batch in turn; the caller has put the most important first. A pod that gets a node
    /// counts there at once; if binding it fails, tell so with [`Snapshot::remove_pod`].
    pub fn schedule(&mut self, batch: &[Candidate<'_>]) -> Vec<Decision> {
        let mut classes = std::mem::take(&mut self.classes);
        classes.batch += 1;
        let decisions = batch.iter().map(|candidate| self.schedule_anew(candidate, &mut classes)).collect();
        self.classes = classes;
        decisions
    }

    /// Notes whether it leaves a place that was kept for it.
    fn schedule_anew(&mut self, candidate: &Candidate<'_>, classes: &mut Classes) -> Decision {
        let uid = candidate.meta.uid.as_str();
        let before = self.placed(uid).map(|placed| placed.node);
        let decision = self.schedule_one(candidate, classes);
        self.has_freed |= before.is_some() && before != self.placed(uid).map(|placed| placed.node);
        decision
    }

    fn schedule_one(&mut self, candidate: &Candidate<'_>, classes: &mut Classes) -> Decision {
        let Candidate { meta, pod, demand, .. } = *candidate;
        let nominated = self.withdraw(candidate);
        if classes.is_full() {
            self.forget_idle(classes);
        }
        let terms = self.terms(candidate);
        let batch = classes.batch;
        let class = classes.of(demand, terms, candidate.profile);
        for node in class.take_devices(demand) {
            self.find(&node).into_iter().for_each(|id| self.changes.note(id, Changed::Contents));
        }
        class.ranking.catch_up(demand, self);
        let kept = nominated.filter(|id| class.ranking.accepts(*id));
        if let Some(id) = kept.or_else(|| class.ranking.best()) {
            self.put(meta, pod, id, Assignment::Bound);
            return Decision::Bind { node: self.node(id).name.clone() };
        }
        if let Some(id) = nominated.filter(|id| preemption::is_under_way(self, &class.ranking, candidate, *id)) {
            self.put(meta, pod, id, Assignment::Nominated);
            return Decision::Wait;
        }
        match class.refusal.as_ref().filter(|last| last.holds_for(candidate, batch)) {
            Some(last) => Decision::Unfit { class: class.number, why: last.why.clone() },
            None => self.refuse(candidate, class, batch),
        }
    }

    /// Makes room for more classes, and counts no longer what only the forgotten ones asked about.
    fn forget_idle(&mut self, classes: &mut Classes) {
        classes.halve();
        let labels: BTreeSet<&str> = classes.terms().map(|term| term.topology_key.as_str()).chain([ZONE]).collect();
        self.topologies.retain(|label, _| labels.contains(label.as_str()));
        self.census.forget_unused(&classes.terms().flat_map(|term| &term.counted).map(|(tally, _)| *tally).collect());
    }

    /// Gives up the room that is kept for a pod, and says where that is.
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
        let (identity, demand, profile) = (Identity::of(candidate.meta), candidate.demand, candidate.profile);
        let has_choice = demand.meant_for().is_none();
        let says_how = demand.pod_rules.as_ref().is_some_and(|rules| !rules.spread.is_empty());
        let is_spread = !says_how
            && match &profile.default_constraints {
                None => has_choice && self.topology(ZONE).values() > 1,
                Some(constraints) => !constraints.is_empty(),
            };
        let peers = if is_spread { self.peers.of(demand.group, &identity) } else { None };
        let mut terms = term::of(&mut self.census, &identity, demand, peers, profile);
        // Who has no choice prefers nothing.
        terms.retain(|term| if term.is_required() { !profile.off.contains(&term.plugin()) } else { has_choice });
        terms.iter().for_each(|term| _ = self.topology(&term.topology_key));
        terms
    }

    /// No node fits: makes room, or says why that cannot be.
    fn refuse(&mut self, candidate: &Candidate<'_>, class: &mut Class, batch: u64) -> Decision {
        let (nodes, reasons) = self.reasons(candidate, class, batch);
        let planned = if !candidate.pod.preempts {
            Err(Preemption::Never)
        } else if candidate.profile.off.contains(&Plugin::DefaultPreemption) {
            Err(Preemption::Off)
        } else {
            preemption::plan(self, &class.ranking, &mut class.compared, candidate).map_err(Preemption::Fails)
        };
        match planned {
            Ok(plan) => {
                let why = Arc::new(Unfit { nodes, reasons, preemption: Preemption::Succeeds });
                self.preempt(candidate, &plan, why)
            }
            Err(preemption) => {
                let why = Arc::new(Unfit { nodes, reasons, preemption });
                class.refusal = Some(Refusal { batch, preempts: preempts(candidate), why: why.clone() });
                Decision::Unfit { class: class.number, why }
            }
        }
    }

    /// How many nodes there are, and why they would not have the pod. A batch looks at all of them once a class.
    fn reasons(&self, candidate: &Candidate<'_>, class: &mut Class, batch: u64) -> (usize, Reasons) {
        if let Some((_, nodes, reasons)) = class.reasons.as_ref().filter(|(known, ..)| *known == batch) {
            return (*nodes, reasons.clone());
        }
        let nodes = self.offering;
        let against = |id: NodeId| {
            let node = self.offer(id).map(|(node, _)| node);
            node.map(|node| class.ranking.reasons(candidate.demand, node, id)).unwrap_or_default()
        };
        let mut reasons = Reasons::new();
        let mut count = |reason: Reason, nodes: usize| *reasons.entry(reason).or_default() += nodes;
        match candidate.demand.meant_for() {
            None => self.offers().flat_map(|(id, ..)| against(id)).for_each(|reason| count(reason, 1)),
            // Of a DaemonSet there is such a pod for each node.
            Some(name) => {
                let own = self.find(name).filter(|id| self.offer(*id).is_some());
                own.into_iter().flat_map(against).for_each(|reason| count(reason, 1));
                let others = nodes - usize::from(own.is_some());
                if others > 0 {
                    count(Reason::Selector, others);
                }
            }
        }
        class.reasons = Some((batch, nodes, reasons.clone()));
        (nodes, reasons)
    }

    fn preempt(&mut self, candidate: &Candidate<'_>, plan: &Plan, why: Arc<Unfit>) -> Decision {
        let victims = plan.victims.iter().filter_map(|uid| self.victim(uid)).collect();
        plan.victims.iter().for_each(|uid| self.mark_preempted(uid));
        self.put(candidate.meta, candidate.pod, plan.node, Assignment::Nominated);
        self.search_from = plan.node + 1;
        Decision::Preempt { node: self.node(plan.node).name.clone(), victims, why }
    }

    fn victim(&self, uid: &Arc<str>) -> Option<Victim> {
        let placed = self.placed(uid).filter(|placed| placed.assignment == Assignment::Bound)?;
        let namespace = placed.member.identity.namespace.clone();
        Some(Victim { uid: uid.clone(), namespace, name: placed.name.to_string() })
    }
}

impl Refusal {
    /// Whether it says what this pod would be told. Within a batch room only shrinks.
    fn holds_for(&self, candidate: &Candidate<'_>, batch: u64) -> bool {
        self.preempts == preempts(candidate) && (self.batch == batch || !candidate.is_due)
    }
}

fn preempts(candidate: &Candidate<'_>) -> Option<i32> {
    candidate.pod.preempts.then_some(candidate.pod.priority)
}
