//! The scheduler's input: a pending pod.

use std::sync::Arc;

use xebec_model::fit::PodRequirements;
use xebec_model::pod::PodInfo;
use xebec_model::{Meta, Object};

use crate::profiles::Profile;

/// A pending pod.
#[derive(Clone, Copy, Debug)]
pub struct Candidate<'a> {
    pub meta: &'a Meta,
    pub pod: &'a PodInfo,
    /// The pod's node requirements.
    pub demand: &'a PodRequirements,
    /// The scheduler profile that applies to the pod.
    pub profile: &'a Arc<Profile>,
    /// Whether to collect failure reasons from all nodes and attempt preemption if no node fits. Otherwise the pod gets
    /// the cached result of its class.
    pub is_due: bool,
}

impl<'a> Candidate<'a> {
    /// Returns a candidate that is evaluated in full, or `None` if the object is not a pod.
    pub fn new(object: &'a Object) -> Option<Self> {
        let pod = object.pod()?;
        Some(Self { meta: object.meta(), pod, demand: &pod.demand, profile: Profile::standard(), is_due: true })
    }
}
