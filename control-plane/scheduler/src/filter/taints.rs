//! The pod must tolerate every `NoSchedule` and `NoExecute` taint. The first untolerated one is reported.

use xebec_model::fit::PodRequirements;

use super::FilterInput;
use crate::decision::Reason;
use crate::node::{NodeAttributes, Taint};

pub(super) fn check(input: &FilterInput<'_>) -> Vec<Reason> {
    let first_untolerated = untolerated(input.demand, input.offer);
    first_untolerated.map(|t| Reason::Taint { key: t.key.clone(), value: t.value.clone() }).into_iter().collect()
}

/// Returns the first such taint that the pod does not tolerate.
pub(crate) fn untolerated<'a>(demand: &PodRequirements, attributes: &'a NodeAttributes) -> Option<&'a Taint> {
    attributes.taints.iter().find(|taint| !demand.tolerates(&taint.key, &taint.value, &taint.effect))
}
