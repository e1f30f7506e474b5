//! Records the state of a claim's backups and size in its conditions, from which the metrics and the console read it.

use std::fmt;
use std::sync::Arc;

use jiff::Timestamp;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use xebec_apiserver::cache::Cache;
use xebec_apiserver::registry::Target;
use xebec_controllers::EventType;
use xebec_kinds::kinds::PERSISTENT_VOLUME_CLAIM;
use xebec_model::provisioning::local_volume::BACKED_UP;
use xebec_model::storage::ClaimRef;
use xebec_model::value::list;
use xebec_model::{Object, Subresource};

use super::context::Volumes;

const WRITE_ATTEMPTS: usize = 3;

#[derive(Clone, Default, PartialEq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Condition {
    #[serde(rename = "type")]
    kind: String,
    status: String,
    pub(super) reason: String,
    message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) last_probe_time: Option<Timestamp>,
    pub(super) last_transition_time: Option<Timestamp>,
}

fn conditions(claim: &Object) -> Vec<Value> {
    let status: Value =
        claim.member("status").and_then(|status| serde_json::from_slice(status).ok()).unwrap_or_default();
    list(&status, "/conditions").to_vec()
}

impl Condition {
    pub(super) fn of(claim: &Object, kind: &str) -> Option<Condition> {
        serde_json::from_value(conditions(claim).into_iter().find(|condition| condition["type"] == kind)?).ok()
    }

    pub(super) fn is_false(&self) -> bool {
        self.status == "False"
    }
}

impl Volumes {
    /// Makes a condition false, with a warning if that is news.
    pub(super) async fn report_problem(&self, claim: &ClaimRef, kind: &str, reason: &'static str, message: &str) {
        let problem = |old: Condition| {
            Some(Condition { status: "False".into(), reason: reason.into(), message: message.into(), ..old })
        };
        if self.update_condition(claim, kind, &problem).await {
            self.event(claim, EventType::Warning, reason, message);
        }
    }

    /// Without a time, the condition is removed.
    pub(super) async fn report_success(&self, claim: &ClaimRef, kind: &str, last_probe_time: Option<Timestamp>) {
        let success = |old: Condition| {
            let message = String::new();
            last_probe_time.map(|_| Condition {
                status: "True".into(),
                reason: kind.into(),
                message,
                last_probe_time,
                ..old
            })
        };
        self.update_condition(claim, kind, &success).await;
    }

    /// Returns whether it has changed.
    async fn update_condition(
        &self,
        claim: &ClaimRef,
        kind: &str,
        change: &(dyn Fn(Condition) -> Option<Condition> + Sync),
    ) -> bool {
        let target =
            Target::new(&PERSISTENT_VOLUME_CLAIM, Some(&claim.namespace), &claim.name).subresource(Subresource::Status);
        for _ in 0..WRITE_ATTEMPTS {
            let stored = self.cache().get(target.kind, Some(&claim.namespace), &claim.name);
            let Some(stored) = stored.filter(|stored| stored.object.meta().uid == claim.uid) else { break };
            let old = Condition::of(&stored.object, kind);
            let mut new = change(Condition { kind: kind.into(), ..old.clone().unwrap_or_default() });
            if new == old {
                break;
            }
            if let Some(new) = new.as_mut().filter(|new| old.is_none_or(|old| old.status != new.status)) {
                new.last_transition_time = Some(self.registry.now());
            }
            let others = conditions(&stored.object).into_iter().filter(|condition| condition["type"] != kind);
            let all: Value = others.chain(new.map(|new| json!(new))).collect();
            match self.patch(&target, stored.revision, json!({"status": {"conditions": all}})).await {
                Ok(()) => return true,
                Err(error) => {
                    tracing::info!(claim = claim.name, error = error.message(), "failed to write a condition")
                }
            }
        }
        false
    }
}

pub(crate) struct BackupMetrics(pub(crate) Arc<Cache>);

impl fmt::Debug for BackupMetrics {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("BackupMetrics")
    }
}

impl Collector for BackupMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let claims = self.0.list(&PERSISTENT_VOLUME_CLAIM, None);
        let states =
            claims.iter().filter_map(|claim| Some((claim.object.meta(), Condition::of(&claim.object, BACKED_UP)?)));
        let states: Vec<_> = states.collect();
        let mut gauge = |name, help, value: fn(&Condition) -> i64| {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            states.iter().try_for_each(|(claim, state)| {
                let labels = [
                    ("namespace", claim.namespace.as_deref().unwrap_or_default()),
                    ("persistentvolumeclaim", &claim.name),
                ];
                ConstGauge::new(value(state)).encode(family.encode_family(&labels)?)
            })
        };
        gauge("xebec_volume_backup_failing", "Whether a claim's backup is late or has failed", |state| {
            state.is_false().into()
        })?;
        gauge(
            "xebec_volume_backup_last_success_timestamp_seconds",
            "Unix time in seconds of a claim's latest backup",
            |state| state.last_probe_time.unwrap_or_default().as_second(),
        )
    }
}
