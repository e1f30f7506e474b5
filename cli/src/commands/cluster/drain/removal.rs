//! Evicts pods from a node: requests each eviction, retries while a PodDisruptionBudget blocks it, and waits for
//! termination.
//!
//! ```text
//!  Pending ──accepted──► Terminating ──no longer on the node──► Gone
//!     ▲ │ blocked by a budget: retry      permanent error ──► Failed
//!     └─┘
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use jiff::Timestamp;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};
use tonic::Code;
use xebec_proto::status::details_json;

use super::pod_filter::{full_name, is_overdue};
use super::{NodePods, error_message};
use crate::args::Span;
use crate::print;

/// Delay before retrying an eviction that a PodDisruptionBudget blocked.
const EVICTION_RETRY_DELAY: Duration = Duration::from_secs(5);
/// Interval between listings of the node's pods.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug)]
pub(super) struct EvictionOptions {
    /// Use the Eviction API, which respects PodDisruptionBudgets; otherwise delete the pods.
    pub(super) use_eviction: bool,
    /// Grace period in seconds; `None` uses the pod's own.
    pub(super) grace_period_seconds: Option<u64>,
    /// Server-side dry run; a pod that cannot be evicted right now is an error.
    pub(super) dry_run: bool,
    /// Do not wait for pods whose deletionTimestamp is older than this many seconds; 0 waits for all.
    pub(super) skip_wait_seconds: u32,
}

#[derive(Debug, PartialEq)]
enum EvictionState {
    /// The eviction is to be requested, no earlier than this time.
    Pending(Instant),
    /// The eviction was accepted.
    Terminating,
    /// No longer awaited.
    Gone,
    /// The eviction failed permanently, with this message.
    Failed(String),
}

struct EvictedPod<'a> {
    pod: &'a Value,
    state: EvictionState,
}

/// Returns when all pods have left the node, or fails with the reasons for those that remain. `max_wait` applies to all
/// pods together; zero means no timeout.
pub(super) async fn remove(
    pods: &NodePods<'_>,
    to_evict: &[&Value],
    eviction_options: EvictionOptions,
    max_wait: Duration,
) -> Result<()> {
    let now = Instant::now();
    let mut evictions: Vec<_> =
        to_evict.iter().map(|pod| EvictedPod { pod, state: EvictionState::Pending(now) }).collect();
    let result = match max_wait.is_zero() {
        true => Some(evict_and_wait(pods, &mut evictions, eviction_options).await),
        false => timeout(max_wait, evict_and_wait(pods, &mut evictions, eviction_options)).await.ok(),
    };
    result.unwrap_or(Ok(()))?;
    let failures: Vec<String> =
        evictions.iter().filter_map(|entry| failure(entry, eviction_options, max_wait)).collect();
    if failures.is_empty() {
        return Ok(());
    }
    let error = super::aggregate(&failures);
    print::note(&print::escape(&format!(
        "There are pending pods in node {:?} when an error occurred: {error}",
        pods.node
    )));
    for entry in evictions.iter().filter(|entry| entry.state != EvictionState::Gone) {
        print::note(&print::escape(&format!("pod/{}", print::name(entry.pod))));
    }
    Err(anyhow::Error::msg(error))
}

async fn evict_and_wait(
    pods: &NodePods<'_>,
    evictions: &mut [EvictedPod<'_>],
    eviction_options: EvictionOptions,
) -> Result<()> {
    loop {
        for entry in evictions.iter_mut() {
            if matches!(entry.state, EvictionState::Pending(from) if from <= Instant::now()) {
                entry.state = request_eviction(pods, entry.pod, eviction_options).await?;
            }
        }
        if !evictions.iter().any(EvictedPod::is_awaited) {
            return Ok(());
        }
        let on_node = pods.list(None).await?;
        let on_node: BTreeMap<&str, &Value> = on_node.iter().map(|pod| (uid(pod), pod)).collect();
        for entry in evictions.iter_mut() {
            update_state(entry, on_node.get(uid(entry.pod)).copied(), eviction_options)?;
        }
        if !evictions.iter().any(EvictedPod::is_awaited) {
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
    }
}

impl EvictedPod<'_> {
    fn is_awaited(&self) -> bool {
        matches!(self.state, EvictionState::Pending(_) | EvictionState::Terminating)
    }
}

fn uid(pod: &Value) -> &str {
    pod["metadata"]["uid"].as_str().unwrap_or_default()
}

/// Requests the eviction or deletion of a pod, and returns its new state.
async fn request_eviction(
    pods: &NodePods<'_>,
    pod: &Value,
    eviction_options: EvictionOptions,
) -> Result<EvictionState> {
    let mode = if eviction_options.dry_run { " (dry run)" } else { "" };
    if eviction_options.use_eviction {
        print::line(&print::escape(&format!("evicting pod {}{mode}", full_name(pod))))?;
    }
    let result = match eviction_options.use_eviction {
        true => {
            pods.session
                .create(pods.target(pod, "eviction"), &eviction(pod, eviction_options), eviction_options.dry_run)
                .await
        }
        false => pods.session.delete(pods.target(pod, ""), &delete_options(pod, eviction_options)).await,
    };
    let Err(error) = result else {
        return Ok(if eviction_options.dry_run { EvictionState::Gone } else { EvictionState::Terminating });
    };
    let status = error.downcast_ref::<tonic::Status>();
    let error_kind = status.map_or(EvictionError::Permanent, |status| classify(status.code(), details_json(status)));
    let (name, namespace) = (print::name(pod), pod["metadata"]["namespace"].as_str().unwrap_or_default());
    let verb = if eviction_options.use_eviction { "evicting" } else { "deleting" };
    let prefix = format!("error when {verb} pods/{name:?} -n {namespace:?}");
    Ok(match error_kind {
        EvictionError::Gone => EvictionState::Gone,
        EvictionError::Conflict => EvictionState::Pending(Instant::now()), // The next listing shows whether the pod is still there.
        EvictionError::Retry if !eviction_options.dry_run => {
            let retry_message =
                format!("{prefix} (will retry after {}): {}", Span(EVICTION_RETRY_DELAY), error_message(&error));
            print::note(&print::escape(&retry_message));
            EvictionState::Pending(Instant::now() + EVICTION_RETRY_DELAY)
        }
        EvictionError::Retry | EvictionError::Permanent => {
            EvictionState::Failed(format!("{prefix}: {}", error_message(&error)))
        }
    })
}

/// Classification of a failed eviction request.
#[derive(Debug, PartialEq, Eq)]
enum EvictionError {
    /// The pod no longer exists.
    Gone,
    /// The pod has changed, or another pod has its name.
    Conflict,
    /// The eviction is blocked, and can be retried.
    Retry,
    /// Retrying would not help.
    Permanent,
}

fn classify(code: Code, details: Option<&[u8]>) -> EvictionError {
    let details: Value = details.and_then(|json| serde_json::from_slice(json).ok()).unwrap_or_default();
    match code {
        Code::NotFound => EvictionError::Gone,
        Code::Aborted => EvictionError::Conflict,
        // A full disk maps to the same gRPC code.
        Code::ResourceExhausted if details["code"].is_null() || details["code"] == 429 => EvictionError::Retry,
        _ => EvictionError::Permanent,
    }
}

fn eviction(pod: &Value, eviction_options: EvictionOptions) -> Value {
    json!({
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": { "name": pod["metadata"]["name"], "namespace": pod["metadata"]["namespace"] },
        "deleteOptions": delete_options(pod, eviction_options),
    })
}

/// The UID precondition protects a replacement with the same name, which a StatefulSet may have created.
fn delete_options(pod: &Value, eviction_options: EvictionOptions) -> Value {
    let mut options = json!({
        "apiVersion": "v1", "kind": "DeleteOptions", "preconditions": { "uid": pod["metadata"]["uid"] },
    });
    if let Some(seconds) = eviction_options.grace_period_seconds {
        options["gracePeriodSeconds"] = json!(seconds);
    }
    if eviction_options.dry_run {
        options["dryRun"] = json!(["All"]);
    }
    options
}

/// Updates a pod's state from the latest listing. `found` is the pod's current version.
fn update_state(entry: &mut EvictedPod<'_>, found: Option<&Value>, eviction_options: EvictionOptions) -> Result<()> {
    let Some(next) = next(&entry.state, found, eviction_options.skip_wait_seconds, Timestamp::now()) else {
        return Ok(());
    };
    let name = print::name(entry.pod);
    if entry.state == EvictionState::Terminating && next == EvictionState::Gone {
        let done = if eviction_options.use_eviction { "evicted" } else { "deleted" };
        print::line(&print::escape(&match found {
            None => format!("pod/{name} {done}"),
            Some(_) => format!(
                "pod {name:?} has DeletionTimestamp older than {} seconds, skipping",
                eviction_options.skip_wait_seconds
            ),
        }))?;
    }
    entry.state = next;
    Ok(())
}

/// Returns the state after a listing, or `None` if it is unchanged.
fn next(state: &EvictionState, found: Option<&Value>, skip_wait_seconds: u32, now: Timestamp) -> Option<EvictionState> {
    match (state, found) {
        (EvictionState::Pending(_) | EvictionState::Terminating, None) => Some(EvictionState::Gone),
        (EvictionState::Terminating, Some(pod)) if is_overdue(pod, skip_wait_seconds, now) => Some(EvictionState::Gone),
        _ => None,
    }
}

fn failure(entry: &EvictedPod<'_>, eviction_options: EvictionOptions, max_wait: Duration) -> Option<String> {
    let (name, namespace) = (print::name(entry.pod), entry.pod["metadata"]["namespace"].as_str().unwrap_or_default());
    let verb = if eviction_options.use_eviction { "evicting" } else { "deleting" };
    let timeout_message = format!("global timeout reached: {}", Span(max_wait));
    match &entry.state {
        EvictionState::Gone => None,
        EvictionState::Failed(reason) => Some(reason.clone()),
        EvictionState::Pending(_) => {
            Some(format!("error when {verb} pods/{name:?} -n {namespace:?}: {timeout_message}"))
        }
        EvictionState::Terminating => Some(format!(
            "error when waiting for pod {name:?} in namespace {namespace:?} to terminate: {timeout_message}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OPTIONS: EvictionOptions =
        EvictionOptions { use_eviction: true, grace_period_seconds: None, dry_run: false, skip_wait_seconds: 0 };

    #[test]
    fn budget_rejection_is_retried_and_full_disk_is_permanent() {
        let check = |code, json: Option<&str>, expected| assert_eq!(classify(code, json.map(str::as_bytes)), expected);
        check(Code::ResourceExhausted, Some(r#"{"code": 429}"#), EvictionError::Retry);
        check(Code::ResourceExhausted, None, EvictionError::Retry);
        check(Code::ResourceExhausted, Some(r#"{"code": 507}"#), EvictionError::Permanent);
        check(Code::NotFound, None, EvictionError::Gone);
        check(Code::Aborted, Some(r#"{"code": 409}"#), EvictionError::Conflict);
        check(Code::PermissionDenied, None, EvictionError::Permanent);
    }

    #[test]
    fn eviction_has_a_uid_precondition_and_optional_grace_period() {
        let pod = json!({"metadata": {"name": "a", "namespace": "shop", "uid": "u"}});
        let options = delete_options(&pod, OPTIONS);
        assert_eq!(options, json!({"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": {"uid": "u"}}));
        let immediate = EvictionOptions { grace_period_seconds: Some(0), dry_run: true, ..OPTIONS };
        let options = eviction(&pod, immediate)["deleteOptions"].take();
        assert_eq!((&options["gracePeriodSeconds"], &options["dryRun"]), (&json!(0), &json!(["All"])));
    }

    #[test]
    fn pod_is_gone_when_no_longer_listed_on_the_node() {
        let now: Timestamp = "2030-01-01T00:01:00Z".parse().unwrap();
        let terminating = json!({"metadata": {"deletionTimestamp": "2030-01-01T00:00:00Z"}});
        assert_eq!(next(&EvictionState::Terminating, None, 0, now), Some(EvictionState::Gone));
        assert_eq!(next(&EvictionState::Terminating, Some(&terminating), 0, now), None);
        assert_eq!(next(&EvictionState::Terminating, Some(&terminating), 30, now), Some(EvictionState::Gone));
        assert_eq!(next(&EvictionState::Failed(String::new()), None, 0, now), None);
    }

    #[test]
    fn timeout_error_names_the_pod() {
        let pod = json!({"metadata": {"name": "a", "namespace": "shop"}});
        let failure = |state| failure(&EvictedPod { pod: &pod, state }, OPTIONS, Duration::from_secs(5));
        let timeout_message = "global timeout reached: 5s";
        assert_eq!(
            failure(EvictionState::Terminating),
            Some(format!("error when waiting for pod \"a\" in namespace \"shop\" to terminate: {timeout_message}"))
        );
        assert_eq!(
            failure(EvictionState::Pending(Instant::now())),
            Some(format!("error when evicting pods/\"a\" -n \"shop\": {timeout_message}"))
        );
        assert_eq!(failure(EvictionState::Gone), None);
    }
}
