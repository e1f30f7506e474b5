//! Builds PodDisruptionBudgets, PriorityClasses and ResourceQuotas from flags.

use anyhow::{Context, Result, ensure};
use serde_json::{Map, Value, json};
use xebec_model::Quantity;

use crate::args::{CreateDisruptionBudget, CreatePriorityClass, CreateQuota};
use crate::commands::basic::selector::selector_of;

pub(super) fn budget(arguments: &CreateDisruptionBudget) -> Result<Value> {
    let amount = |text: &String| text.parse::<u32>().map_or_else(|_| json!(text), |number| json!(number));
    let mut spec = json!({ "selector": selector_of(&arguments.selector).context("--selector")? });
    for (field, arguments) in
        [("minAvailable", &arguments.min_available), ("maxUnavailable", &arguments.max_unavailable)]
    {
        if let Some(text) = arguments {
            let is_percentage = text.strip_suffix('%').is_some_and(|percent| percent.parse::<u32>().is_ok());
            ensure!(
                is_percentage || text.parse::<u32>().is_ok(),
                "{text:?} is neither a number of pods nor a percentage such as 50%"
            );
            spec[field] = amount(text);
        }
    }
    Ok(
        json!({ "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": { "name": arguments.name }, "spec": spec }),
    )
}

pub(super) fn priority_class(arguments: &CreatePriorityClass) -> Value {
    let mut class = json!({
        "apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": { "name": arguments.name },
        "value": arguments.value, "preemptionPolicy": arguments.preemption_policy,
    });
    if arguments.global_default {
        class["globalDefault"] = json!(true);
    }
    if let Some(text) = &arguments.description {
        class["description"] = json!(text);
    }
    class
}

pub(super) fn quota(arguments: &CreateQuota) -> Result<Value> {
    let mut spec = json!({});
    let mut hard = Map::new();
    for pair in arguments.hard.iter().flat_map(|text| text.split(',')) {
        let (name, amount) = pair.split_once('=').with_context(|| format!("--hard: {pair:?} is not NAME=AMOUNT"))?;
        Quantity::parse(amount).with_context(|| format!("--hard: {pair}"))?;
        hard.insert(name.to_owned(), json!(amount));
    }
    if !hard.is_empty() {
        spec["hard"] = Value::Object(hard);
    }
    if !arguments.scopes.is_empty() {
        spec["scopes"] = json!(arguments.scopes);
    }
    Ok(json!({ "apiVersion": "v1", "kind": "ResourceQuota", "metadata": { "name": arguments.name }, "spec": spec }))
}

#[cfg(test)]
mod tests {
    use super::super::objects::tests::object_for;
    use super::*;

    #[test]
    fn budget_quota_and_priority_class_match_kubectl() {
        let spec = |line: &str| object_for(line).expect(line)["spec"].take();
        let expression = json!({"key": "b", "operator": "In", "values": ["c", "d"]});
        let labels = json!({"matchLabels": {"app": "nginx"}, "matchExpressions": [expression]});
        assert_eq!(
            spec("xebec create pdb p --selector=app=nginx,b+in+(c,d) --max-unavailable=50%"),
            json!({"selector": labels, "maxUnavailable": "50%"})
        );
        assert_eq!(spec("xebec create pdb p --selector=a=b --min-available=1")["minAvailable"], 1);
        assert_eq!(
            spec("xebec create quota q --hard=cpu=1,pods=2 --scopes=BestEffort"),
            json!({"hard": {"cpu": "1", "pods": "2"}, "scopes": ["BestEffort"]})
        );
        let class = object_for("xebec create pc high --value=1000 --global-default").unwrap();
        assert_eq!((&class["value"], &class["globalDefault"]), (&json!(1000), &json!(true)));
        for wrong in ["pdb p --selector=a=b --min-available=x", "quota q --hard=cpu", "pdb p --selector=a=b"] {
            assert!(object_for(&format!("xebec create {wrong}")).is_err(), "{wrong}");
        }
    }
}
