//! Predicts which ResourceQuotas would be exceeded, with the same rules as quota admission.

use std::collections::BTreeMap;

use serde_json::Value;
use xebec_kinds::Kind;
use xebec_kinds::kinds::{self, POD};
use xebec_model::quota::{QuotaChange, QuotaError, charge};

use super::growth::{PodCount, PodGrowth};

/// The quotas of each namespace, charged with the changes planned so far.
#[derive(Default)]
pub(super) struct Quotas(BTreeMap<String, Vec<Value>>);

/// Pods that a quota would reject.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RejectedPods {
    /// The number of rejected pods.
    pub(super) pods: usize,
    pub(super) error: QuotaError,
}

impl Quotas {
    /// Adds the quotas of a namespace.
    pub(super) fn add(&mut self, namespace: &str, quotas: Vec<Value>) {
        self.0.insert(namespace.to_owned(), quotas);
    }

    /// Whether the namespace's quotas have been added.
    pub(super) fn has_namespace(&self, namespace: &str) -> bool {
        self.0.contains_key(namespace)
    }

    /// Charges a created or changed object. The error names the quota that rejects it.
    pub(super) fn charge_object(&mut self, before: Option<&Value>, after: &Value) -> Result<(), QuotaError> {
        let [version, kind] = ["apiVersion", "kind"].map(|field| after[field].as_str().unwrap_or_default());
        let Some(kind) = kinds::find_api_version(version, kind) else { return Ok(()) };
        self.charge(kind, before, Some(after)).map(drop)
    }

    /// Charges the pods that a change creates, `old` of which replace pods like `before`. The error has the number of
    /// rejected pods and the quota.
    pub(super) fn charge_growth(&mut self, growth: &PodGrowth, before: &Value, old: usize) -> Result<(), RejectedPods> {
        // The number of DaemonSet pods depends on the nodes.
        let PodCount::Exactly(count) = growth.count else { return Ok(()) };
        let (after, replaced) = (&growth.pod, old.min(count));
        let more = count - replaced;
        let replaced_all = self.charge_pods(replaced, Some(before), after);
        replaced_all.map_err(|rejected| RejectedPods { pods: rejected.pods + more, ..rejected })?;
        self.charge_pods(more, None, after)?;
        // With maxUnavailable 0, a new pod is created before the first old one is deleted.
        let needs_surge = replaced > 0 && growth.pace.is_some_and(|pace| pace.unavailable == 0);
        if needs_surge {
            self.charge_pods(1, None, after).map_err(|rejected| RejectedPods { pods: count, ..rejected })?;
            self.charge(&POD, Some(after), None).map_err(|error| RejectedPods { pods: 0, error })?;
        }
        Ok(())
    }

    /// Charges for `pods` pods, stopping early if no quota counts them.
    fn charge_pods(&mut self, pods: usize, before: Option<&Value>, after: &Value) -> Result<(), RejectedPods> {
        for index in 0..pods {
            match self.charge(&POD, before, Some(after)) {
                Ok(true) => {}
                Ok(false) => return Ok(()),
                Err(error) => return Err(RejectedPods { pods: pods - index, error }),
            }
        }
        Ok(())
    }

    /// Charges one change, and returns whether any quota counts it.
    fn charge(&mut self, kind: &Kind, before: Option<&Value>, after: Option<&Value>) -> Result<bool, QuotaError> {
        let namespace = after.or(before).and_then(|object| object["metadata"]["namespace"].as_str());
        let Some(quotas) = self.0.get_mut(namespace.unwrap_or_default()) else { return Ok(false) };
        let change = QuotaChange::new(kind, before, after);
        let charged = quotas.iter().map(|quota| match charge(quota, &change) {
            // A new quota is not enforced until its usage has been calculated.
            Err(QuotaError::Uncounted { .. }) => Ok(None),
            charged => charged,
        });
        let charged: Vec<Option<Value>> = charged.collect::<Result<_, _>>()?;
        let counts = charged.iter().any(Option::is_some);
        for (quota, charged) in quotas.iter_mut().zip(charged) {
            if let Some(charged) = charged {
                *quota = charged;
            }
        }
        Ok(counts)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use xebec_controllers::workloads::rollout_limits::RolloutLimits;

    use super::*;

    fn quotas(pods: &str, used: &str) -> Quotas {
        let hard = json!({"pods": pods, "configmaps": "1"});
        let status = json!({"hard": hard, "used": {"pods": used, "configmaps": "0"}});
        let mut quotas = Quotas::default();
        quotas.add("shop", vec![json!({"metadata": {"name": "q"}, "spec": {"hard": hard}, "status": status})]);
        quotas
    }

    #[test]
    fn earlier_planned_objects_count_against_the_quota() {
        let config_map =
            |namespace: &str| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": namespace}});
        let mut quotas = quotas("2", "0");
        assert_eq!(quotas.charge_object(None, &config_map("shop")), Ok(()));
        assert_eq!(
            quotas.charge_object(Some(&config_map("shop")), &config_map("shop")),
            Ok(()),
            "an update does not count again"
        );
        assert!(quotas.charge_object(None, &config_map("shop")).is_err());
        assert_eq!(quotas.charge_object(None, &config_map("till")), Ok(()));
    }

    /// Charges `count` pods that replace `old` existing ones, and asserts how many are rejected.
    fn check(quotas: &mut Quotas, count: usize, old: usize, unavailable: usize, expect: Option<usize>) {
        let pod =
            json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": "shop"}, "spec": {"containers": []}});
        let pace = (old > 0).then_some(RolloutLimits { surge: 1, unavailable });
        let growth = PodGrowth { pod: pod.clone(), count: PodCount::Exactly(count), pace };
        let rejected = quotas.charge_growth(&growth, &pod, old).err().map(|rejected| rejected.pods);
        assert_eq!(rejected, expect, "{count} pods, {old} old ones");
    }

    #[test]
    fn replaced_pods_need_extra_quota_only_during_the_rollout() {
        check(&mut quotas("3", "1"), 2, 0, 0, None);
        check(&mut quotas("3", "1"), 4, 0, 0, Some(2));
        check(&mut quotas("3", "2"), 2, 2, 0, None);
        check(&mut quotas("3", "3"), 3, 3, 0, Some(3));
        check(&mut quotas("3", "3"), 3, 3, 1, None);
    }
}
