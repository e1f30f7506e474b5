//! Decides which pods a drain evicts and which block it, with kubectl's rules and messages.
//!
//! A pod stays if it would be recreated immediately (DaemonSet pods) or cannot be deleted (mirror pods). A single
//! blocking pod prevents all evictions, so that a node is never left half drained.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::Value;
use xebec_model::pod::Phase;
use xebec_model::pod::mirror::MIRROR;

use crate::print;

const DAEMON_SET_ERROR: &str = "DaemonSet-managed Pods (use --ignore-daemonsets to ignore)";
const DAEMON_SET_WARNING: &str = "ignoring DaemonSet-managed Pods";
const LOCAL_STORAGE_ERROR: &str = "Pods with local storage (use --delete-emptydir-data to override)";
const LOCAL_STORAGE_WARNING: &str = "deleting Pods with local storage";
const UNMANAGED_ERROR: &str = "Pods that declare no controller (use --force to override)";
const UNMANAGED_WARNING: &str = "deleting Pods that declare no controller";

/// The drain flags that affect pod selection.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct DrainRules {
    /// Evict pods that have no controller to recreate them.
    pub(super) force: bool,
    /// DaemonSet pods do not block the drain.
    pub(super) ignore_daemonsets: bool,
    /// Evict pods with emptyDir volumes, losing their data.
    pub(super) delete_emptydir_data: bool,
    /// Skip pods whose deletionTimestamp is older than this many seconds; 0 skips none.
    pub(super) skip_wait_seconds: u32,
}

/// A DaemonSet by namespace and name.
pub(super) type DaemonSetName = (String, String);

/// Why a DaemonSet could not be fetched.
#[derive(Clone, Debug)]
pub(super) struct LookupFailure {
    /// Whether it definitely does not exist, as opposed to another error.
    pub(super) is_not_found: bool,
    /// The error message.
    pub(super) message: String,
}

/// The result of filtering a node's pods.
#[derive(Debug, Default)]
pub(super) struct DrainPlan<'a> {
    /// The pods to evict.
    pub(super) to_evict: Vec<&'a Value>,
    warnings: PodMessages,
    errors: PodMessages,
}

/// Messages with the pods that they apply to, in order of first occurrence.
#[derive(Debug, Default)]
struct PodMessages(Vec<(String, Vec<String>)>);

impl PodMessages {
    fn add(&mut self, message: &str, pod: &Value) {
        let pod = full_name(pod);
        match self.0.iter_mut().find(|(known, _)| known == message) {
            Some((_, pods)) => pods.push(pod),
            None => self.0.push((message.to_owned(), vec![pod])),
        }
    }

    fn lines(&self, prefix: &str) -> Vec<String> {
        self.0.iter().map(|(message, pods)| format!("{prefix}{message}: {}", pods.join(", "))).collect()
    }
}

impl DrainPlan<'_> {
    /// Returns the warnings to print before evicting.
    pub(super) fn warnings(&self) -> Option<String> {
        let lines = self.warnings.lines("");
        (!lines.is_empty()).then(|| lines.join("; "))
    }

    /// Returns the errors that block the drain.
    pub(super) fn errors(&self) -> Vec<String> {
        self.errors.lines("cannot delete ")
    }
}

/// Formats a pod name such as `shop/web-1`.
pub(super) fn full_name(pod: &Value) -> String {
    format!("{}/{}", pod["metadata"]["namespace"].as_str().unwrap_or_default(), print::name(pod))
}

/// Returns the owning DaemonSet of a pod that has not terminated.
pub(super) fn daemon_set(pod: &Value) -> Option<DaemonSetName> {
    let owner = controller(pod).filter(|owner| owner["kind"] == "DaemonSet" && owner["apiVersion"] == "apps/v1")?;
    let namespace = pod["metadata"]["namespace"].as_str().unwrap_or_default();
    (!is_terminated(pod)).then(|| (namespace.to_owned(), owner["name"].as_str().unwrap_or_default().to_owned()))
}

fn controller(pod: &Value) -> Option<&Value> {
    pod["metadata"]["ownerReferences"].as_array()?.iter().find(|owner| owner["controller"] == true)
}

fn is_terminated(pod: &Value) -> bool {
    Phase::of_value(pod).is_final()
}

/// Whether a pod's deletionTimestamp is so old that the drain no longer waits for it.
pub(super) fn is_overdue(pod: &Value, skip_wait_seconds: u32, now: Timestamp) -> bool {
    let end = pod["metadata"]["deletionTimestamp"].as_str().and_then(|text| text.parse::<Timestamp>().ok());
    skip_wait_seconds > 0 && end.is_some_and(|end| now.duration_since(end).as_secs() > i64::from(skip_wait_seconds))
}

/// Filters all pods of a node. `absent` holds the DaemonSets that could not be fetched.
pub(super) fn filter_pods<'a>(
    pods: &'a [Value],
    absent: &BTreeMap<DaemonSetName, LookupFailure>,
    rules: DrainRules,
    now: Timestamp,
) -> DrainPlan<'a> {
    let mut plan = DrainPlan::default();
    for pod in pods.iter().filter(|pod| !is_overdue(pod, rules.skip_wait_seconds, now)) {
        match decide(pod, absent, rules) {
            DrainDecision::Skip(None) => {}
            DrainDecision::Skip(Some(warning)) => plan.warnings.add(warning, pod),
            DrainDecision::Block(message) => plan.errors.add(message, pod),
            DrainDecision::Evict(warnings) => {
                warnings.into_iter().for_each(|warning| plan.warnings.add(warning, pod));
                plan.to_evict.push(pod);
            }
        }
    }
    plan
}

/// The decision for one pod, with its messages.
enum DrainDecision<'a> {
    Skip(Option<&'a str>),
    Evict(Vec<&'a str>),
    Block(&'a str),
}

fn decide<'a>(pod: &Value, absent: &'a BTreeMap<DaemonSetName, LookupFailure>, rules: DrainRules) -> DrainDecision<'a> {
    let mut warnings = Vec::new();
    if let Some(owner) = daemon_set(pod) {
        match absent.get(&owner) {
            Some(failure) if failure.is_not_found && rules.force => warnings.push(failure.message.as_str()),
            Some(failure) => return DrainDecision::Block(&failure.message),
            None if rules.ignore_daemonsets => return DrainDecision::Skip(Some(DAEMON_SET_WARNING)),
            None => return DrainDecision::Block(DAEMON_SET_ERROR),
        }
    }
    if !pod["metadata"]["annotations"][MIRROR].is_null() {
        return DrainDecision::Skip(None);
    }
    if is_terminated(pod) {
        return DrainDecision::Evict(warnings);
    }
    let volumes = pod["spec"]["volumes"].as_array().map(Vec::as_slice).unwrap_or_default();
    if volumes.iter().any(|volume| !volume["emptyDir"].is_null()) {
        match rules.delete_emptydir_data {
            true => warnings.push(LOCAL_STORAGE_WARNING),
            false => return DrainDecision::Block(LOCAL_STORAGE_ERROR),
        }
    }
    if controller(pod).is_none() {
        match rules.force {
            true => warnings.push(UNMANAGED_WARNING),
            false => return DrainDecision::Block(UNMANAGED_ERROR),
        }
    }
    DrainDecision::Evict(warnings)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const NOW: &str = "2030-01-01T00:01:00Z";

    fn pod(name: &str, owner: Option<&str>) -> Value {
        let owner = owner.map(|kind| json!([{"apiVersion": "apps/v1", "kind": kind, "name": "o", "controller": true}]));
        json!({"metadata": {"name": name, "namespace": "shop", "ownerReferences": owner}, "spec": {}, "status": {"phase": "Running"}})
    }

    fn with(mut pod: Value, pointer: &str, value: Value) -> Value {
        let (parent, key) = pointer.rsplit_once('/').unwrap();
        pod.pointer_mut(parent).unwrap()[key] = value;
        pod
    }

    fn check(pods: &[Value], absent: Option<bool>, rules: DrainRules, to_evict: &[&str], messages: &[&str]) {
        let failure = absent
            .map(|is_not_found| LookupFailure { is_not_found, message: "daemonsets.apps \"o\" not found".to_owned() });
        let absent = failure.map(|failure| (("shop".to_owned(), "o".to_owned()), failure)).into_iter().collect();
        let plan = filter_pods(pods, &absent, rules, NOW.parse().unwrap());
        let names: Vec<_> = plan.to_evict.iter().map(|pod| print::name(pod)).collect();
        let actual: Vec<String> = plan.errors().into_iter().chain(plan.warnings()).collect();
        assert_eq!(
            (names.as_slice(), actual.iter().map(String::as_str).collect::<Vec<_>>().as_slice()),
            (to_evict, messages)
        );
    }

    #[test]
    fn controller_managed_pods_are_evicted() {
        check(
            &[pod("a", Some("ReplicaSet")), pod("b", Some("StatefulSet"))],
            None,
            DrainRules::default(),
            &["a", "b"],
            &[],
        );
    }

    #[test]
    fn pods_of_a_daemon_set_stay_and_are_an_error_unless_ignored() {
        let pods = [pod("a", Some("ReplicaSet")), pod("d", Some("DaemonSet")), pod("e", Some("DaemonSet"))];
        let error = "cannot delete DaemonSet-managed Pods (use --ignore-daemonsets to ignore): shop/d, shop/e";
        check(&pods, None, DrainRules::default(), &["a"], &[error]);
        let ignoring = DrainRules { ignore_daemonsets: true, ..DrainRules::default() };
        check(&pods, None, ignoring, &["a"], &["ignoring DaemonSet-managed Pods: shop/d, shop/e"]);
        let ended = with(pod("d", Some("DaemonSet")), "/status/phase", json!("Failed"));
        check(&[ended], None, DrainRules::default(), &["d"], &[]);
    }

    #[test]
    fn orphaned_daemon_set_pod_requires_force() {
        let pods = [pod("d", Some("DaemonSet"))];
        let ignoring = DrainRules { ignore_daemonsets: true, ..DrainRules::default() };
        let force = DrainRules { force: true, ..ignoring };
        let error = "cannot delete daemonsets.apps \"o\" not found: shop/d";
        check(&pods, Some(true), ignoring, &[], &[error]);
        check(&pods, Some(true), force, &["d"], &["daemonsets.apps \"o\" not found: shop/d"]);
        check(&pods, Some(false), force, &[], &[error]);
    }

    #[test]
    fn local_storage_and_unmanaged_pods_require_flags() {
        let data = with(pod("a", Some("ReplicaSet")), "/spec/volumes", json!([{"name": "v", "emptyDir": {}}]));
        let pods = [data, pod("b", None)];
        let errors = [
            "cannot delete Pods with local storage (use --delete-emptydir-data to override): shop/a",
            "cannot delete Pods that declare no controller (use --force to override): shop/b",
        ];
        check(&pods, None, DrainRules::default(), &[], &errors);
        let permissive = DrainRules { force: true, delete_emptydir_data: true, ..DrainRules::default() };
        let warning = "deleting Pods with local storage: shop/a; deleting Pods that declare no controller: shop/b";
        check(&pods, None, permissive, &["a", "b"], &[warning]);
        let ended = pods.map(|pod| with(pod, "/status/phase", json!("Succeeded")));
        check(&ended, None, DrainRules::default(), &["a", "b"], &[]);
    }

    #[test]
    fn mirror_pods_are_skipped() {
        let mirror = with(pod("m", None), "/metadata/annotations", json!({MIRROR: "x"}));
        check(&[mirror], None, DrainRules::default(), &[], &[]);
    }

    #[test]
    fn long_terminating_pods_are_skipped() {
        let terminating = with(pod("g", None), "/metadata/deletionTimestamp", json!("2030-01-01T00:00:00Z"));
        let overdue = |overdue| DrainRules { skip_wait_seconds: overdue, ..DrainRules::default() };
        let error = "cannot delete Pods that declare no controller (use --force to override): shop/g";
        check(std::slice::from_ref(&terminating), None, overdue(59), &[], &[]);
        check(std::slice::from_ref(&terminating), None, overdue(60), &[], &[error]);
        check(&[terminating], None, overdue(0), &[], &[error]);
    }
}
