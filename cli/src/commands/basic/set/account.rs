//! Implements `xebec set serviceaccount`.

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::{ObjectPatch, change, template};
use crate::args::{Connection, SetTargetArguments};

/// The last argument is the ServiceAccount's name.
pub(super) async fn run(connection: &Connection, mut arguments: SetTargetArguments) -> Result<()> {
    let account = arguments.choice.what.pop().context("serviceaccount is required")?;
    let patch = |object: &Value| template::patch(object, |_| Ok(json!({ "serviceAccountName": account })));
    change(connection, &arguments, &ObjectPatch { done: "serviceaccount updated", patch: &patch }).await
}
