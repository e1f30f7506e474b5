//! The update strategy: `strategy` of a Deployment, `updateStrategy` of the other workloads.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde::Deserialize;

use crate::int_or_percent::{Rounding, scaled_value};

/// The strategy as specified. The defaults of unset fields depend on the workload kind.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct UpdateStrategy {
    #[serde(rename = "type")]
    name: Option<String>,
    rolling_update: Option<RollingUpdate>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RollingUpdate {
    max_surge: Option<IntOrString>,
    max_unavailable: Option<IntOrString>,
    #[serde(default)]
    partition: i64,
}

impl UpdateStrategy {
    /// Whether the strategy has this type.
    pub(crate) fn is(&self, name: &str) -> bool {
        self.name.as_deref() == Some(name)
    }

    /// How many pods may exist above the desired number `replicas`.
    pub(crate) fn max_surge(&self, replicas: i64) -> Option<i64> {
        Some(scaled_value(self.rolling_update.as_ref()?.max_surge.as_ref()?, replicas, Rounding::Up))
    }

    /// How many of the `replicas` desired pods may be unavailable.
    pub(crate) fn max_unavailable(&self, replicas: i64, rounding: Rounding) -> Option<i64> {
        Some(scaled_value(self.rolling_update.as_ref()?.max_unavailable.as_ref()?, replicas, rounding))
    }

    /// Pods with ordinals below the partition keep their template.
    pub(crate) fn partition(&self) -> i64 {
        self.rolling_update.as_ref().map_or(0, |rolling| rolling.partition)
    }
}
