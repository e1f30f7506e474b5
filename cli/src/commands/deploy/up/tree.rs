//! Formats the output of `xebec up`: a tree of objects and their pods, and the final summary.

use serde_json::Value;
use xebec_model::meta::conditions;
use xebec_proto::v1::Kind;

use super::readiness::Readiness;
use crate::commands::debugging::why::{Finding, Health};

/// Group and plural of pods and of the workloads that own pods.
const WITH_PODS: [(&str, &str); 7] = [
    ("", "pods"),
    ("", "replicationcontrollers"),
    ("apps", "daemonsets"),
    ("apps", "deployments"),
    ("apps", "replicasets"),
    ("apps", "statefulsets"),
    ("batch", "jobs"),
];

/// The status of one applied object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ObjectStatus {
    pub(super) name: String,
    pub(super) finding: Finding,
    pub(super) readiness: Readiness,
    /// The name and status text of each of its pods.
    pub(super) pods: Vec<(String, String)>,
}

/// Whether this kind is a pod or a workload that owns pods.
pub(super) fn has_pods(kind: &Kind) -> bool {
    WITH_PODS.contains(&(kind.group.as_str(), kind.plural.as_str()))
}

/// Whether the object should have pods now: it is not scaled to zero, suspended or paused.
pub(super) fn should_have_pods(object: &Value) -> bool {
    let spec = &object["spec"];
    spec["replicas"] != 0 && spec["suspend"] != true && spec["paused"] != true
}

/// Downgrades a healthy finding to pending while a rollout is in progress or a Job has not completed. `rollout` is the
/// status message of an unfinished rollout.
pub(super) fn adjust_for_progress(object: &Value, finding: Finding, rollout: Option<String>) -> Finding {
    match rollout {
        _ if finding.state != Health::Healthy => finding,
        Some(explanation) => Finding::pending(format!("is still rolling out: {explanation}"), "Wait a moment"),
        None if object["kind"] == "Job" && !conditions::is_true(object, "Complete") => {
            Finding::pending("has not finished yet", "Wait for it to finish")
        }
        None => finding,
    }
}

impl ObjectStatus {
    /// Adds the namespace to the name. An empty namespace means the current one and is not shown.
    pub(super) fn in_namespace(self, namespace: &str) -> ObjectStatus {
        match namespace {
            "" => self,
            namespace => ObjectStatus { name: format!("{} in {namespace}", self.name), ..self },
        }
    }

    fn mark(&self) -> char {
        match self.readiness {
            Readiness::Ready => '✓',
            Readiness::Progressing => '…',
            Readiness::Degraded | Readiness::Failed => '✗',
        }
    }

    /// Returns why the object is not ready and how to fix it.
    fn explanation(&self) -> String {
        let Finding { explanation, advice, .. } = &self.finding;
        let sentences = [format!("{} {explanation}", self.name), advice.clone()]
            .into_iter()
            .filter(|sentence| !sentence.is_empty());
        sentences.map(|sentence| format!("{}.", sentence.trim_end_matches('.'))).collect::<Vec<_>>().join(" ")
    }
}

/// Returns the lines of the tree.
pub(super) fn lines(branches: &[ObjectStatus]) -> Vec<String> {
    let branch_lines = |branch: &ObjectStatus| {
        let last = branch.pods.len().saturating_sub(1);
        let pod = |(index, (name, status)): (usize, &(String, String))| {
            format!("  {} {name} {status}", if index == last { '└' } else { '├' })
        };
        let head = format!("{} {} {}", branch.mark(), branch.name, branch.finding.explanation);
        std::iter::once(head).chain(branch.pods.iter().enumerate().map(pod)).collect::<Vec<_>>()
    };
    branches.iter().flat_map(branch_lines).collect()
}

/// Returns the final summary. `rejected` is the number of objects that could not be applied; their errors were already
/// printed.
pub(super) fn summary(branches: &[ObjectStatus], rejected: usize) -> Vec<String> {
    let rejections = match rejected {
        0 => None,
        1 => Some("1 object was not applied; see the error above.".to_owned()),
        several => Some(format!("{several} objects were not applied; see the errors above.")),
    };
    let is_progressing = |branch: &&&ObjectStatus| branch.readiness == Readiness::Progressing;
    let unready: Vec<&ObjectStatus> = branches.iter().filter(|branch| branch.readiness != Readiness::Ready).collect();
    if unready.is_empty() {
        let rest = if rejected == 0 { "All objects are ready." } else { "All other objects are ready." };
        return rejections.into_iter().chain([rest.to_owned()]).collect();
    }
    // Objects that are only slow are listed last.
    let explanation =
        unready.iter().filter(|branch| !is_progressing(branch)).chain(unready.iter().filter(is_progressing));
    let explanation = explanation.map(|branch| branch.explanation());
    let hint = "Run `xebec why NAME` to see the current status.".to_owned();
    rejections.into_iter().chain(["Some objects are not ready:".to_owned()]).chain(explanation).chain([hint]).collect()
}

/// Builds a branch for tests that depend only on readiness.
#[cfg(test)]
pub(super) fn branch(name: &str, readiness: Readiness) -> ObjectStatus {
    let finding = match readiness {
        Readiness::Ready => Finding::healthy("runs"),
        Readiness::Progressing => Finding::pending("has no pods yet", "Wait a moment"),
        Readiness::Degraded | Readiness::Failed => Finding::unhealthy("crashes", "Correct it"),
    };
    ObjectStatus { name: name.to_owned(), finding, readiness, pods: Vec::new() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn pods_are_listed_below_their_workload() {
        let pods = ["a", "b"].map(|name| (name.to_owned(), "runs".to_owned())).to_vec();
        let web = ObjectStatus { pods, ..branch("deployment.apps/web", Readiness::Ready) };
        assert_eq!(lines(&[web]), ["✓ deployment.apps/web runs", "  ├ a runs", "  └ b runs"]);
    }

    #[test]
    fn summary_lists_unready_objects() {
        let (web, db, till) = (
            branch("web", Readiness::Progressing),
            branch("db", Readiness::Degraded),
            branch("till", Readiness::Ready),
        );
        let only_till = std::slice::from_ref(&till);
        assert_eq!(summary(only_till, 0), ["All objects are ready."]);
        assert_eq!(
            summary(only_till, 1),
            ["1 object was not applied; see the error above.", "All other objects are ready."]
        );
        let explanation = summary(&[web, db, till], 0);
        let unready = ["Some objects are not ready:", "db crashes. Correct it.", "web has no pods yet. Wait a moment."];
        assert_eq!(explanation[..3], unready);
    }

    #[test]
    fn unfinished_rollout_and_running_job_are_pending() {
        let readiness_of = |object: Value, rollout: Option<&str>| {
            adjust_for_progress(&object, Finding::healthy("runs"), rollout.map(str::to_owned)).state
        };
        let job = |complete: &str| json!({"kind": "Job", "status": {"conditions": [{"type": "Complete", "status": complete}]}});
        assert_eq!(
            readiness_of(json!({"kind": "Deployment"}), Some("2 old replicas are pending termination...")),
            Health::Pending
        );
        assert_eq!(readiness_of(json!({"kind": "Deployment"}), None), Health::Healthy);
        assert_eq!(
            [readiness_of(job("False"), None), readiness_of(job("True"), None)],
            [Health::Pending, Health::Healthy]
        );
    }
}
