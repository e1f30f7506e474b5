//! Charges a change to a quota. This is a pure function of the quota and the old and new object.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{scope, usage};
use crate::kinds::KindDescriptor;
use crate::pod_resources::containers_in;
use crate::pod_resources::{self, Amounts};
use crate::quantity::Quantity;
use crate::value::text;

/// An object before and after a change; `None` where it does not exist.
pub struct QuotaChange<'a> {
    kind: &'a KindDescriptor,
    old: Option<ObjectUsage<'a>>,
    new: Option<ObjectUsage<'a>>,
}

/// An object and its usage, which is the same for every quota.
struct ObjectUsage<'a> {
    object: &'a Value,
    used: Amounts,
}

impl<'a> QuotaChange<'a> {
    /// Describes the change of an object from `old` to `new`.
    pub fn new(kind: &'a KindDescriptor, old: Option<&'a Value>, new: Option<&'a Value>) -> Self {
        let counted = |object| ObjectUsage { object, used: usage::of(kind, object) };
        Self { kind, old: old.map(counted), new: new.map(counted) }
    }
}

/// Why a quota rejects a change.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuotaError {
    /// The quota was just created or changed, and its usage has not been computed yet.
    #[error("status unknown for quota: {quota}, resources: {resources}")]
    Uncounted { quota: String, resources: String },
    /// The change would exceed the quota.
    #[error("exceeded quota: {quota}, requested: {requested}, used: {used}, limited: {limited}")]
    Exceeded {
        quota: String,
        /// The additional amounts that the change needs.
        requested: String,
        used: String,
        /// The hard limits.
        limited: String,
    },
    /// Every container must specify a resource that the quota limits.
    #[error("failed quota: {quota}: must specify {what}")]
    Unspecified {
        quota: String,
        /// The missing resources and the containers that lack them.
        what: String,
    },
}

/// Returns the quota with its usage updated, or `None` if the change does not affect it.
pub fn charge(quota: &Value, change: &QuotaChange<'_>) -> Result<Option<Value>, QuotaError> {
    let covered = |counted: &&ObjectUsage<'_>| scope::covers(quota, change.kind, counted.object);
    let (old, new) = (change.old.as_ref().filter(covered), change.new.as_ref().filter(covered));
    let hard = pod_resources::at(quota, "/spec/hard");
    let bounded =
        |counted: Option<&ObjectUsage<'_>>| limited_by(counted.into_iter().flat_map(|usage| &usage.used), &hard);
    let (before, after) = (bounded(old), bounded(new));
    if let (None, Some(pod)) = (old, new) {
        check_resources_specified(quota, change.kind, pod.object, &hard)?;
    }
    if before == after {
        return Ok(None);
    }
    let used = pod_resources::at(quota, "/status/used");
    let increase: Amounts =
        difference(&after, &before).into_iter().filter(|(_, amount)| *amount > Quantity::whole(0)).collect();
    check_usage_known(quota, &used, &increase)?;
    check_limits(quota, &hard, &used, &increase)?;
    Ok(Some(with_used(quota, &used, &before, &after)))
}

/// Computes the status of a new or changed quota from all the objects that it may count.
pub fn count<'a>(quota: &Value, objects: impl Iterator<Item = (&'a KindDescriptor, Value)>) -> Value {
    let hard = pod_resources::at(quota, "/spec/hard");
    let mut used: Amounts = hard.keys().map(|name| (name.clone(), Quantity::whole(0))).collect();
    for (kind, object) in objects {
        if scope::covers(quota, kind, &object) {
            pod_resources::add(&mut used, &limited_by(&usage::of(kind, &object), &hard));
        }
    }
    json!({"hard": quota["spec"]["hard"], "used": to_json(&used)})
}

/// Whether the status has been computed for the quota's current spec.
pub fn is_counted(quota: &Value) -> bool {
    let counted = quota["status"]["used"].is_object() || pod_resources::at(quota, "/spec/hard").is_empty();
    counted && quota["status"]["hard"] == quota["spec"]["hard"]
}

fn limited_by<'a>(amounts: impl IntoIterator<Item = (&'a String, &'a Quantity)>, hard: &Amounts) -> Amounts {
    let bounded = amounts.into_iter().filter(|(name, _)| hard.contains_key(*name));
    bounded.map(|(name, amount)| (name.clone(), *amount)).collect()
}

fn difference(left: &Amounts, right: &Amounts) -> Amounts {
    let zero = Quantity::whole(0);
    let names: BTreeSet<&String> = left.keys().chain(right.keys()).collect();
    let minus = |name: &String| *left.get(name).unwrap_or(&zero) - *right.get(name).unwrap_or(&zero);
    names.into_iter().map(|name| (name.clone(), minus(name))).collect()
}

fn check_usage_known(quota: &Value, used: &Amounts, increase: &Amounts) -> Result<(), QuotaError> {
    let unknown: Vec<&str> = increase.keys().filter(|name| !used.contains_key(*name)).map(String::as_str).collect();
    if unknown.is_empty() && (increase.is_empty() || is_counted(quota)) {
        return Ok(());
    }
    let resources = if unknown.is_empty() { increase.keys().map(String::as_str).collect() } else { unknown };
    Err(QuotaError::Uncounted { quota: name(quota), resources: resources.join(",") })
}

fn check_limits(quota: &Value, hard: &Amounts, used: &Amounts, increase: &Amounts) -> Result<(), QuotaError> {
    let total = |name: &str, amount: Quantity| amount + *used.get(name).unwrap_or(&Quantity::whole(0));
    let exceeded: Vec<&String> =
        increase.iter().filter(|(name, amount)| total(name, **amount) > hard[*name]).map(|(name, _)| name).collect();
    if exceeded.is_empty() {
        return Ok(());
    }
    let formatted = |amounts: &Amounts| {
        let entries = exceeded.iter().filter_map(|name| Some(format!("{name}={}", amounts.get(*name)?)));
        entries.collect::<Vec<_>>().join(",")
    };
    Err(QuotaError::Exceeded {
        quota: name(quota),
        requested: formatted(increase),
        used: formatted(used),
        limited: formatted(hard),
    })
}

/// A CPU or memory quota can only be enforced if every container specifies that resource.
fn check_resources_specified(
    quota: &Value,
    kind: &KindDescriptor,
    pod: &Value,
    hard: &Amounts,
) -> Result<(), QuotaError> {
    if !(kind.group.is_empty() && kind.plural == "pods") {
        return Ok(());
    }
    let mut missing = Vec::new();
    for bounded in hard.keys() {
        let Some(pointer) = pointer_of(bounded) else { continue };
        if pod.pointer(&format!("/spec{pointer}")).is_some() {
            continue;
        }
        let unspecified = containers_in(pod).filter(|container| container.pointer(&pointer).is_none());
        let names: Vec<&str> = unspecified.filter_map(|container| text(container, "/name")).collect();
        if !names.is_empty() {
            missing.push(format!("{bounded} for: {}", names.join(",")));
        }
    }
    if missing.is_empty() {
        return Ok(());
    }
    Err(QuotaError::Unspecified { quota: name(quota), what: missing.join("; ") })
}

/// Returns the JSON pointer of the container field that a quota resource makes mandatory.
fn pointer_of(bounded: &str) -> Option<String> {
    let (section, resource) = bounded.split_once('.').unwrap_or(("requests", bounded));
    let is_mandatory = matches!(resource, "cpu" | "memory") && matches!(section, "requests" | "limits");
    is_mandatory.then(|| format!("/resources/{section}/{resource}"))
}

fn with_used(quota: &Value, used: &Amounts, before: &Amounts, after: &Amounts) -> Value {
    let mut now = used.clone();
    for (name, amount) in difference(after, before) {
        // Resources that have not been computed yet will include this change when they are.
        if let Some(current) = now.get_mut(&name) {
            *current = (*current + amount).max(Quantity::whole(0));
        }
    }
    let mut quota = quota.clone();
    quota["status"]["used"] = to_json(&now);
    quota
}

fn to_json(amounts: &Amounts) -> Value {
    amounts.iter().map(|(name, amount)| (name.clone(), json!(amount.to_string()))).collect()
}

fn name(quota: &Value) -> String {
    text(quota, "/metadata/name").unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quota(hard: Value, used: Value) -> Value {
        json!({"metadata": {"name": "q"}, "spec": {"hard": hard}, "status": {"hard": hard, "used": used}})
    }

    fn pod(cpu: &str) -> Value {
        json!({"spec": {"containers": [{"name": "c", "resources": {"requests": {"cpu": cpu}}}]}})
    }

    fn check(quota: &Value, old: Option<&Value>, new: Option<&Value>) -> Result<Option<Value>, String> {
        let change = QuotaChange::new(crate::kinds::resolve("pods").unwrap(), old, new);
        let charged = charge(quota, &change).map_err(|error| error.to_string())?;
        Ok(charged.map(|quota| quota["status"]["used"].clone()))
    }

    #[test]
    fn usage_tracks_create_update_and_delete() {
        let quota = quota(json!({"pods": "2", "requests.cpu": "3"}), json!({"pods": "1", "requests.cpu": "1"}));
        let (one, two) = (pod("1"), pod("2"));
        assert_eq!(check(&quota, None, Some(&two)), Ok(Some(json!({"pods": "2", "requests.cpu": "3"}))));
        assert_eq!(check(&quota, Some(&one), None), Ok(Some(json!({"pods": "0", "requests.cpu": "0"}))));
        assert_eq!(check(&quota, Some(&one), Some(&two)), Ok(Some(json!({"pods": "1", "requests.cpu": "2"}))));
        assert_eq!(check(&quota, Some(&one), Some(&one)), Ok(None));
        let mut finished = one.clone();
        finished["status"]["phase"] = json!("Failed");
        assert_eq!(check(&quota, Some(&one), Some(&finished)), Ok(Some(json!({"pods": "0", "requests.cpu": "0"}))));
    }

    #[test]
    fn exceeding_quota_is_rejected_with_amounts() {
        let quota = quota(json!({"pods": "1", "requests.cpu": "3"}), json!({"pods": "1", "requests.cpu": "1"}));
        let error = check(&quota, None, Some(&pod("5"))).unwrap_err();
        assert_eq!(
            error,
            "exceeded quota: q, requested: pods=1,requests.cpu=5, used: pods=1,requests.cpu=1, \
             limited: pods=1,requests.cpu=3"
        );
    }

    #[test]
    fn limited_resource_must_be_specified() {
        let quota = quota(json!({"limits.memory": "1Gi"}), json!({"limits.memory": "0"}));
        assert_eq!(
            check(&quota, None, Some(&pod("1"))).unwrap_err(),
            "failed quota: q: must specify limits.memory for: c"
        );
    }

    #[test]
    fn unknown_usage_blocks_increases_but_not_deletes() {
        let mut fresh = quota(json!({"pods": "2"}), Value::Null);
        fresh["status"] = Value::Null;
        let error = check(&fresh, None, Some(&pod("1"))).unwrap_err();
        assert_eq!(error, "status unknown for quota: q, resources: pods");
        assert_eq!(check(&fresh, Some(&pod("1")), None).map(|_| ()), Ok(()));
        let mut raised = quota(json!({"pods": "2"}), json!({"pods": "1"}));
        raised["spec"]["hard"]["pods"] = json!("9");
        assert!(check(&raised, None, Some(&pod("1"))).unwrap_err().starts_with("status unknown"));
    }

    #[test]
    fn device_quota_tracks_claims() {
        let (kind, gold) = (&crate::kinds::RESOURCE_CLAIM, "gold.deviceclass.resource.k8s.io/devices");
        let claim = |count: i64| {
            let request = json!({"deviceClassName": "gold", "allocationMode": "ExactCount", "count": count});
            json!({"spec": {"devices": {"requests": [{"name": "card", "exactly": request}]}}})
        };
        let mut quota = quota(json!({gold: "1"}), Value::Null);
        quota["status"] = count(&quota, std::iter::empty());
        assert_eq!(quota["status"]["used"], json!({gold: "0"}), "unused resources are listed too");
        let error = charge(&quota, &QuotaChange::new(kind, None, Some(&claim(2)))).unwrap_err().to_string();
        assert_eq!(error, format!("exceeded quota: q, requested: {gold}=2, used: {gold}=0, limited: {gold}=1"));
        let one = claim(1);
        let taken = charge(&quota, &QuotaChange::new(kind, None, Some(&one))).unwrap().unwrap();
        assert_eq!(taken["status"]["used"], json!({gold: "1"}));
        let left = charge(&taken, &QuotaChange::new(kind, Some(&one), None)).unwrap().unwrap();
        assert_eq!(left["status"]["used"], json!({gold: "0"}));
    }

    #[test]
    fn initial_count_includes_existing_objects() {
        let kind = crate::kinds::resolve("pods").unwrap();
        let quota = quota(json!({"pods": "5", "requests.cpu": "9", "secrets": "1"}), Value::Null);
        let counted = count(&quota, [(kind, pod("1")), (kind, pod("2"))].into_iter());
        assert_eq!(counted["used"], json!({"pods": "2", "requests.cpu": "3", "secrets": "0"}));
        assert_eq!(counted["hard"], quota["spec"]["hard"]);
    }
}
