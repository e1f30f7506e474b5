//! Implements `xebec set env`: sets, removes and lists environment variables of containers.

mod changes;
mod list;

use anyhow::{Result, bail, ensure};
use changes::EnvChanges;
use serde_json::{Value, json};
use xebec_proto::v1::Representation;

use super::{ObjectPatch, change, split, template};
use crate::args::{Connection, SetEnvArguments};
use crate::client::{Kinds, Session};
use crate::print;

pub(super) async fn run(connection: &Connection, mut arguments: SetEnvArguments) -> Result<()> {
    let is_local = arguments.pods.local;
    ensure!(
        !is_local || !arguments.list && arguments.from.is_none(),
        "--list and --from need the cluster and cannot be used with --local"
    );
    let (resource_args, changes) = split(std::mem::take(&mut arguments.pods.choice.what), "environment")?;
    arguments.pods.choice.what = resource_args;
    let mut variables = changes::read(arguments.env.iter().chain(&changes))?;
    if let Some(from) = &arguments.from {
        variables.set.extend(imported(connection, from, &arguments.keys).await?);
    }
    let prefix = arguments.prefix.as_deref().unwrap_or_default();
    variables.set.iter_mut().for_each(|(name, _)| name.insert_str(0, prefix));
    let patch = |object: &Value| template::patch(object, |spec| patch(object, spec, &variables, &arguments));
    if arguments.list {
        return list::run(connection, &arguments, &patch).await;
    }
    ensure!(!variables.is_empty(), "at least one environment variable must be provided");
    change(connection, &arguments.pods, &ObjectPatch { done: "env updated", patch: &patch }).await
}

/// Returns references to all keys of a ConfigMap or Secret, or only to `keys`.
async fn imported(connection: &Connection, from: &str, keys: &[String]) -> Result<Vec<(String, Value)>> {
    let session = Session::open(connection).await?;
    let kinds = Kinds::fetch(&session).await?;
    let mut found = Vec::new();
    for selection in kinds.select(&[from.to_owned()])? {
        let field = match selection.kind.kind.as_str() {
            "ConfigMap" => "configMapKeyRef",
            "Secret" => "secretKeyRef",
            _ => bail!("unsupported resource specified in --from"),
        };
        for name in &selection.names {
            let object = session.get(session.target(&selection.kind, None, name), Representation::Object).await?;
            found.extend(references(&object, field, keys));
        }
    }
    Ok(found)
}

fn references(object: &Value, field: &str, keys: &[String]) -> Vec<(String, Value)> {
    let all_keys = object["data"].as_object().into_iter().flatten().map(|(key, _)| key);
    let wanted = all_keys.filter(|key| keys.is_empty() || keys.contains(key));
    let reference = |key: &String| {
        // Replace instead of merging, because an existing `valueFrom` may have another source.
        let source = json!({ "$patch": "replace", field: { "name": print::name(object), "key": key } });
        (variable_name(key), json!({ "value": null, "valueFrom": source }))
    };
    wanted.map(reference).collect()
}

fn variable_name(key: &str) -> String {
    let letter = |letter: char| if letter.is_ascii_alphanumeric() { letter.to_ascii_uppercase() } else { '_' };
    let name: String = key.chars().map(letter).collect();
    if name != key {
        print::note(&print::escape(&format!("Warning: key {key} transferred to {name}")));
    }
    name
}

fn patch(object: &Value, spec: &Value, variables: &EnvChanges, arguments: &SetEnvArguments) -> Result<Value> {
    let is_selected = |container: &Value| template::name_matches(container, &arguments.containers);
    if !template::containers(spec).any(is_selected) {
        let (kind, name) = (object["kind"].as_str().unwrap_or_default(), print::name(object));
        let warning =
            format!("Warning: {kind}/{name} does not have any containers matching {:?}", arguments.containers);
        print::note(&print::escape(&warning));
    }
    for container in template::containers(spec).filter(|container| is_selected(container) && !arguments.overwrite) {
        variables.check_no_overwrite(container)?;
    }
    Ok(template::patch_containers(spec, |container| is_selected(container).then(|| variables.patch(container))?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn config_map_keys_become_references() {
        let map = json!({"metadata": {"name": "conf"}, "data": {"db.url": "x", "OTHER": "y"}});
        let names = |keys: &[&str]| {
            let keys: Vec<String> = keys.iter().map(|key| (*key).to_owned()).collect();
            references(&map, "configMapKeyRef", &keys).into_iter().map(|(name, _)| name).collect::<Vec<_>>()
        };
        assert_eq!(names(&[]), ["OTHER", "DB_URL"]);
        assert_eq!(names(&["db.url"]), ["DB_URL"]);
        let (_, source) = references(&map, "configMapKeyRef", &[]).swap_remove(1);
        assert_eq!(source["valueFrom"]["configMapKeyRef"], json!({"name": "conf", "key": "db.url"}));
    }
}
