//! Implements `apply --force`: deletes and recreates an object that cannot be updated to match its manifest.

use anyhow::{Context, Result};
use serde_json::Value;

use super::{ApplyTarget, api_status};
use crate::args::{DeletionOptions, DryRun};
use crate::commands::basic::delete;
use crate::commands::basic::delete::{DeleteOutput, DeletePolicy};
use crate::commands::selection::SelectedObject;
use crate::commands::tally::Tally;
use crate::manifest::without_server_fields;

impl ApplyTarget<'_> {
    /// Returns `error` unless `--force` applies. If the new object cannot be created, the old one is restored.
    pub(super) async fn force_recreate(&self, before: &Value, wanted: &Value, error: anyhow::Error) -> Result<Value> {
        let deletion = self.options.recreate.filter(|_| self.options.dry_run == DryRun::None && is_invalid(&error));
        let Some(deletion) = deletion else { return Err(error) };
        let deletion = DeletionOptions { wait: true, ..deletion };
        let policy =
            DeletePolicy { deletion, dry_run: DryRun::None, ignore_not_found: true, output: DeleteOutput::Nothing };
        let mut tally = Tally::default();
        let old = SelectedObject { name: self.name.to_owned(), target: self.target.clone() };
        delete::remove(self.session, vec![old], &policy, &mut tally).await?;
        tally.finish()?;
        let failed = match self.session.create(self.target.clone(), wanted, false).await {
            Ok(created) => return Ok(created),
            Err(failed) => failed,
        };
        let restored = self.session.create(self.target.clone(), &without_server_fields(before), false).await;
        restored.with_context(|| {
            format!("{} was deleted, and neither the new nor the old object could be created", self.name)
        })?;
        Err(failed.context("the new object was rejected, and the old one was recreated"))
    }
}

/// Whether the object failed validation, such as a change to an immutable field, as opposed to a failure of the
/// request.
fn is_invalid(error: &anyhow::Error) -> bool {
    api_status(error).is_some_and(|status| status["reason"] == "Invalid")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_invalid_objects_are_recreated() {
        let is_invalid_status = |code: u16, reason: &str| {
            let json = json!({"reason": reason}).to_string().into_bytes();
            is_invalid(&xebec_proto::status::to_tonic(code, json.into(), "no").into())
        };
        assert!(is_invalid_status(422, "Invalid"));
        assert!(!is_invalid_status(400, "BadRequest") && !is_invalid_status(409, "Conflict"));
        assert!(!is_invalid(&anyhow::anyhow!("the connection broke")));
    }

    #[test]
    fn restored_object_has_no_server_set_fields() {
        let object = json!({"metadata": {"name": "a", "uid": "7", "resourceVersion": "1", "labels": {}}, "spec": {}});
        assert_eq!(without_server_fields(&object), json!({"metadata": {"name": "a", "labels": {}}, "spec": {}}));
    }
}
