//! Implements `xebec set resources`: updates the requests and limits of containers.

use anyhow::{Context, Result, ensure};
use serde_json::{Map, Value, json};
use xebec_model::Quantity;

use super::{ObjectPatch, change, template};
use crate::args::{Connection, SetResourcesArguments};

pub(super) async fn run(connection: &Connection, arguments: &SetResourcesArguments) -> Result<()> {
    let resources = resources(arguments)?;
    let patch = |object: &Value| template::patch(object, |spec| patch(spec, &arguments.containers, &resources));
    change(connection, &arguments.pods, &ObjectPatch { done: "resource requirements updated", patch: &patch }).await
}

fn resources(arguments: &SetResourcesArguments) -> Result<Value> {
    let mut resources = Map::new();
    for (field, quantities) in [("limits", &arguments.limits), ("requests", &arguments.requests)] {
        if let Some(amounts) = quantities {
            resources.insert(field.to_owned(), parse(amounts).with_context(|| format!("--{field}"))?);
        }
    }
    ensure!(
        !resources.is_empty(),
        "you must specify an update to requests or limits (in the form of --requests/--limits)"
    );
    Ok(json!({ "resources": resources }))
}

fn parse(amounts: &str) -> Result<Value> {
    let mut parsed = Map::new();
    for statement in amounts.split(',') {
        let pair = statement.split_once('=').filter(|(name, amount)| !name.is_empty() && !amount.contains('='));
        let (name, amount) =
            pair.with_context(|| format!("invalid argument syntax {statement}, expected <resource>=<value>"))?;
        Quantity::parse(amount).with_context(|| statement.to_owned())?;
        parsed.insert(name.to_owned(), json!(amount));
    }
    Ok(Value::Object(parsed))
}

fn patch(spec: &Value, containers: &str, resources: &Value) -> Result<Value> {
    let is_selected = |container: &Value| template::name_matches(container, containers);
    ensure!(template::containers(spec).any(is_selected), "unable to find container named {containers}");
    Ok(template::patch_containers(spec, |container| is_selected(container).then(|| resources.clone())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_read_as_kubectl_reads_them() {
        assert_eq!(parse("cpu=200m,memory=0").unwrap(), json!({"cpu": "200m", "memory": "0"}));
        for wrong in ["cpu", "cpu=", "=1", "cpu=1=2", "cpu=much", ""] {
            assert!(parse(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn only_matching_containers_are_patched() {
        let spec = json!({"containers": [{"name": "web"}, {"name": "side"}]});
        let resources = json!({"resources": {"limits": {"cpu": "1"}}});
        let expected = json!({"name": "web", "resources": {"limits": {"cpu": "1"}}});
        assert_eq!(patch(&spec, "w*", &resources).unwrap(), json!({"containers": [expected]}));
        assert!(patch(&spec, "x", &resources).is_err());
    }
}
