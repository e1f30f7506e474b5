//! A StatefulSet pod's stable identity: name, labels, hostname and volumes.

use serde_json::{Value, json};
use xebec_model::value::{list, text};

use super::claims;
use super::set::StatefulSetContext;
use crate::action::Action;
use crate::state::replica::{REVISION_HASH_LABEL, Replica};
use crate::workloads::revisions::Revision;
use crate::workloads::template;

/// The label that holds a pod's own name.
pub(crate) const POD_NAME_LABEL: &str = "statefulset.kubernetes.io/pod-name";
const POD_INDEX_LABEL: &str = "apps.kubernetes.io/pod-index";

/// Parses the ordinal from a pod's name. Only the canonical form counts: `db-07` is not a pod of `db`.
pub(super) fn ordinal(set: &str, pod: &str) -> Option<i64> {
    let digits = pod.strip_prefix(set)?.strip_prefix('-')?;
    let ordinal: u32 = digits.parse().ok()?;
    (ordinal.to_string() == digits).then_some(ordinal.into())
}

/// Returns the name of the StatefulSet that a pod with this name could belong to.
pub(super) fn set_of(pod: &str) -> Option<&str> {
    let (set, _) = pod.rsplit_once('-')?;
    ordinal(set, pod).map(|_| set)
}

/// Builds the pod for an ordinal from a revision's template.
pub(super) fn pod(set: &StatefulSetContext<'_>, name: &str, ordinal: i64, revision: &Revision<'_>) -> Value {
    let mut pod = template::pod(&revision.template(), set.entry, name);
    let labels = &mut pod["metadata"]["labels"];
    labels[POD_NAME_LABEL] = json!(name);
    labels[POD_INDEX_LABEL] = json!(ordinal.to_string());
    labels[REVISION_HASH_LABEL] = json!(revision.name());
    let spec = &mut pod["spec"];
    spec["hostname"] = json!(name);
    if let Some(service) = set.spec.service_name.as_ref().filter(|service| !service.is_empty()) {
        spec["subdomain"] = json!(service);
    }
    add_claim_volumes(set, name, spec);
    pod
}

/// Adds a volume for each of the pod's claims, replacing template volumes with the same name.
fn add_claim_volumes(set: &StatefulSetContext<'_>, pod: &str, spec: &mut Value) {
    let templates = &set.spec.volume_claim_templates;
    if templates.is_empty() {
        return;
    }
    let name = |volume: &Value| text(volume, "/name").map(str::to_owned);
    let claimed: Vec<Value> = templates
        .iter()
        .map(|template| {
            let claim = json!({"claimName": claims::name(template, pod)});
            json!({"name": template["metadata"]["name"], "persistentVolumeClaim": claim})
        })
        .collect();
    let others =
        list(spec, "/volumes").iter().filter(|other| !claimed.iter().any(|volume| name(volume) == name(other)));
    let volumes: Vec<Value> = claimed.iter().chain(others).cloned().collect();
    spec["volumes"] = json!(volumes);
}

/// Restores the identity labels, by which a Service can select a single pod, on pods that were adopted or lost them.
pub(super) fn restore_labels(set: &StatefulSetContext<'_>) -> Vec<Action> {
    let lacks_name = |pod: &Replica<'_>| {
        let (name, labels) = (&*pod.entry.reference.name, &pod.entry.meta().labels);
        pod.is_active() && labels.get(POD_NAME_LABEL).is_none_or(|label| label != name)
    };
    let name = |(ordinal, pod): (&i64, &Replica<'_>)| {
        let labels = json!({POD_NAME_LABEL: &*pod.entry.reference.name, POD_INDEX_LABEL: ordinal.to_string()});
        Action::Patch {
            target: pod.entry.exact_target(),
            status: false,
            patch: json!({"metadata": {"labels": labels}}),
        }
    };
    set.pods.iter().filter(|(_, pod)| lacks_name(pod)).map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_canonical_pod_names_have_an_ordinal() {
        assert_eq!(ordinal("db", "db-0"), Some(0));
        assert_eq!(ordinal("db", "db-12"), Some(12));
        for other in ["db", "db-", "db-00", "db-07", "db-+1", "db--1", "db-x", "db-1-0", "dbs-1", "db-99999999999"] {
            assert_eq!(ordinal("db", other), None, "{other}");
        }
        assert_eq!(set_of("db-1-0"), Some("db-1"));
        assert_eq!(set_of("web-7xk2v"), None);
    }
}
