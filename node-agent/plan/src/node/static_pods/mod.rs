//! Static pods, which a node runs from local manifest files, as the kubelet does, whether or not the control plane is
//! reachable.
//!
//! ```text
//! directory ──scans──▶ stable files ──▶ manifests ──▶ pods ──steps──▶ start, stop
//! ```
//!
//! The cluster shows each static pod as a mirror pod. What happens to the mirror pod does not affect the node.

mod files;
pub mod manifest;

use std::path::Path;
use std::sync::Arc;

pub use files::{FileStamp, ManifestFiles};
use k8s_openapi::api::core::v1::Pod;

use crate::desired::Desired;
use crate::pod::observed::{Observed, Preparation};

/// An action for a static pod.
#[derive(Clone, Debug, PartialEq)]
pub enum StaticPodAction<'a> {
    /// Run the pod in this file.
    Start(&'a Path, &'a Pod),
    /// Restart the pod with this UID: the node terminated it for a reason that has passed.
    StartAnew(&'a str),
    /// Stop the pod, because no file defines it any more.
    End(&'a str),
    /// Drop the pod, which has fully terminated.
    Forget(&'a str),
}

/// Compares the pods in the files with the static pods on the node and returns the actions. A changed file yields a new
/// pod, which starts once the old one is gone. `is_shutting_down` means that the machine is shutting down.
pub fn steps<'a>(
    from_files: &[(&'a Path, &'a Pod)],
    present: &'a [(Arc<Desired>, Observed)],
    is_shutting_down: bool,
) -> Vec<StaticPodAction<'a>> {
    let is_in_files = |uid: &str| from_files.iter().any(|(_, pod)| pod.metadata.uid.as_deref() == Some(uid));
    let old = present.iter().filter_map(|(desired, observed)| {
        let uid = desired.pod.metadata.uid.as_deref()?;
        match (desired.is_terminating(), is_in_files(uid)) {
            (true, _) => (observed.reported_terminated && !desired.removed).then_some(StaticPodAction::Forget(uid)),
            (false, false) => Some(StaticPodAction::End(uid)),
            (false, true) => {
                (!is_shutting_down && was_terminated_by_node(observed)).then_some(StaticPodAction::StartAnew(uid))
            }
        }
    });
    let is_free = |pod: &Pod| present.iter().all(|(desired, _)| namespaced_name(&desired.pod) != namespaced_name(pod));
    let new = from_files.iter().filter(|entry| !is_shutting_down && is_free(entry.1));
    old.chain(new.map(|&(file, pod)| StaticPodAction::Start(file, pod))).collect()
}

/// Whether the node terminated the pod and has finished tearing it down.
fn was_terminated_by_node(observed: &Observed) -> bool {
    let is_down = observed.sandbox == Preparation::Absent && observed.volumes == Preparation::Absent;
    observed.termination_reason().is_some() && is_down && !observed.any_running()
}

/// Returns the namespace and name.
fn namespaced_name(pod: &Pod) -> (Option<&str>, Option<&str>) {
    (pod.metadata.namespace.as_deref(), pod.metadata.name.as_deref())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::desired::references::References;
    use crate::pod::shutdown::ShutdownState;
    use crate::unix_millis::UnixMillis;

    fn pod(name: &str, uid: &str) -> Pod {
        serde_json::from_value(json!({"metadata": {"name": name, "namespace": "default", "uid": uid}})).unwrap()
    }

    fn present(pod: &Pod, is_terminating: bool, observed: Observed) -> (Arc<Desired>, Observed) {
        let mut pod = pod.clone();
        pod.metadata.deletion_timestamp = is_terminating.then(|| UnixMillis(0).time());
        (Arc::new(Desired { pod, removed: false, references: References::default() }), observed)
    }

    #[test]
    fn changed_pod_starts_after_the_old_one_is_removed() {
        let (file, old, new) = (Path::new("/web.yaml"), pod("web", "1"), pod("web", "2"));
        let check = |present: &[(Arc<Desired>, Observed)], expect: &[StaticPodAction<'_>]| {
            assert_eq!(steps(&[(file, &new)], present, false), expect);
        };
        check(&[present(&old, false, Observed::default())], &[StaticPodAction::End("1")]);
        check(&[present(&old, true, Observed::default())], &[]);
        let reported = Observed { reported_terminated: true, ..Observed::default() };
        check(&[present(&old, true, reported)], &[StaticPodAction::Forget("1")]);
        check(&[], &[StaticPodAction::Start(file, &new)]);
        check(&[present(&new, false, Observed::default())], &[]);
    }

    #[test]
    fn pod_terminated_by_a_shutdown_restarts_afterwards() {
        let (file, web) = (Path::new("/web.yaml"), pod("web", "1"));
        let check = |observed: Observed, is_shutting_down: bool, expect: &[StaticPodAction<'_>]| {
            let present = [present(&web, false, observed)];
            assert_eq!(steps(&[(file, &web)], &present, is_shutting_down), expect);
        };
        let ended = Observed { shutdown: Some(ShutdownState::Refused), ..Observed::default() };
        check(ended.clone(), true, &[]);
        check(ended.clone(), false, &[StaticPodAction::StartAnew("1")]);
        check(Observed { sandbox: Preparation::Ready, ..ended }, false, &[]);
        assert_eq!(steps(&[(file, &web)], &[], true), [], "a node that is shutting down starts no pods");
    }
}
