//! Implements `xebec set selector`: replaces the selector of a Service.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::{ObjectPatch, change, split};
use crate::args::{Connection, SetSelectorArguments};
use crate::commands::basic::run::pairs;

pub(super) async fn run(connection: &Connection, mut arguments: SetSelectorArguments) -> Result<()> {
    let (resource_args, changes) = split(std::mem::take(&mut arguments.pods.choice.what), "selector")?;
    arguments.pods.choice.what = resource_args;
    let words: Vec<String> = changes.iter().flat_map(|word| word.split(',')).map(str::to_owned).collect();
    ensure!(!words.is_empty(), "one selector is required: KEY=VALUE");
    let mut selector = pairs(&words)?;
    selector.insert("$patch".to_owned(), json!("replace"));
    let patch = |object: &Value| {
        ensure!(object["kind"] == "Service", "setting a selector is only supported for Services");
        let mut patch = json!({ "spec": { "selector": selector } });
        if let Some(revision) = &arguments.resource_version {
            patch["metadata"] = json!({ "resourceVersion": revision });
        }
        Ok(patch)
    };
    change(connection, &arguments.pods, &ObjectPatch { done: "selector updated", patch: &patch }).await
}
