//! Implements `xebec set env --list`: lists the variables, including any changes given on the command line.

use anyhow::{Context, Result, bail};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use xebec_kinds::patch::PatchKind;
use xebec_kustomize::local_patch::patched;
use xebec_proto::v1::{Representation, Target};

use crate::args::{Connection, SetEnvArguments};
use crate::client::Session;
use crate::commands::basic::set::template;
use crate::commands::selection::choose;
use crate::print;

pub(super) async fn run(
    connection: &Connection,
    arguments: &SetEnvArguments,
    patch: &dyn Fn(&Value) -> Result<Value>,
) -> Result<()> {
    let (session, chosen, mut tally) = choose(connection, &arguments.pods.choice).await?;
    for selected in &chosen {
        let object = session.get(selected.target.clone(), Representation::Object).await;
        let object = object.and_then(|object| patched(&object, PatchKind::Strategic, &patch(&object)?));
        if let Some(object) = tally.count_value("found", object)? {
            tally.count_failure(list(&session, &object, arguments).await)?;
        }
    }
    tally.finish()
}

async fn list(session: &Session, object: &Value, arguments: &SetEnvArguments) -> Result<()> {
    let name = format!("{} {}", object["kind"].as_str().unwrap_or_default(), print::name(object));
    let containers = template::containers(template::spec(object)?);
    let mut has_failed = false;
    for container in containers.filter(|container| template::name_matches(container, &arguments.containers)) {
        let container_name = container["name"].as_str().unwrap_or_default();
        print::line(&print::escape(&format!("# {name}, container {container_name}")))?;
        for variable in container["env"].as_array().into_iter().flatten() {
            let (line, problem) = format_variable(session, object, variable, arguments.resolve).await;
            print::line(&print::escape(&line))?;
            if let Some(problem) = problem {
                has_failed = true;
                print::note(&print::escape(&problem));
            }
        }
    }
    if has_failed { bail!("failed to retrieve valueFrom references") } else { Ok(()) }
}

/// Formats one variable, and returns the error if its reference cannot be resolved.
async fn format_variable(
    session: &Session,
    object: &Value,
    variable: &Value,
    resolves: bool,
) -> (String, Option<String>) {
    let name = variable["name"].as_str().unwrap_or_default();
    let source = &variable["valueFrom"];
    if !source.is_object() {
        return (format!("{name}={}", variable["value"].as_str().unwrap_or_default()), None);
    }
    let reference = format!("# {name} from {}", described(source));
    if !resolves {
        return (reference, None);
    }
    match value(session, object, source).await {
        Ok(value) => (format!("{name}={value}"), None),
        Err(error) => (reference, Some(format!("error retrieving reference for {name}: {error:#}"))),
    }
}

fn described(source: &Value) -> String {
    let text = |pointer: &str| source.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    for (kind, field) in [("configmap", "/configMapKeyRef"), ("secret", "/secretKeyRef")] {
        if source.pointer(field).is_some() {
            return format!("{kind} {}, key {}", text(&format!("{field}/name")), text(&format!("{field}/key")));
        }
    }
    match (text("/fieldRef/fieldPath"), text("/resourceFieldRef/resource")) {
        ("", "") => "invalid valueFrom".to_owned(),
        ("", resource) => format!("resource field {resource}"),
        (path, _) => format!("field path {path}"),
    }
}

/// Resolves a `valueFrom` from a ConfigMap, a Secret or the object's own metadata.
async fn value(session: &Session, object: &Value, source: &Value) -> Result<String> {
    for (resource, field) in [("configmaps", "configMapKeyRef"), ("secrets", "secretKeyRef")] {
        let Some(key) = source[field]["key"].as_str() else { continue };
        let name = source[field]["name"].as_str().unwrap_or_default();
        let found = session.get(target(object, resource, name), Representation::Object).await?;
        let value = found["data"][key].as_str().with_context(|| format!("key {key} not found in {resource} {name}"))?;
        if resource == "configmaps" {
            return Ok(value.to_owned());
        }
        let bytes = STANDARD.decode(value).context("the Secret's value is not base64")?;
        return Ok(String::from_utf8_lossy(&bytes).into_owned());
    }
    let path = source["fieldRef"]["fieldPath"].as_str().unwrap_or_default();
    let fields = ["name", "namespace", "uid"].into_iter().find(|field| path == format!("metadata.{field}"));
    let value = fields.and_then(|field| object["metadata"][field].as_str());
    value.map(str::to_owned).with_context(|| format!("{} can only be resolved on the pod's node", described(source)))
}

fn target(object: &Value, resource: &str, name: &str) -> Target {
    Target {
        version: "v1".to_owned(),
        resource: resource.to_owned(),
        namespace: object["metadata"]["namespace"].as_str().unwrap_or_default().to_owned(),
        name: name.to_owned(),
        ..Target::default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn references_are_described_as_kubectl_does() {
        let check = |source: Value, expected: &str| assert_eq!(described(&source), expected);
        check(json!({"configMapKeyRef": {"name": "a", "key": "b"}}), "configmap a, key b");
        check(json!({"secretKeyRef": {"name": "a", "key": "b"}}), "secret a, key b");
        check(json!({"fieldRef": {"fieldPath": "metadata.name"}}), "field path metadata.name");
        check(json!({"resourceFieldRef": {"resource": "limits.cpu"}}), "resource field limits.cpu");
    }
}
