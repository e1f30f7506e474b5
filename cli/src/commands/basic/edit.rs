//! Implements `xebec edit`: opens objects in the user's editor.
//!
//! The changes are sent as a patch. If the server rejects it, the editor reopens with the error at the top, until the
//! patch is accepted or the file is left unchanged.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xebec_cli_input::text;
use xebec_proto::v1::Representation;

use crate::args::{Connection, DryRun, EditArguments, Output};
use crate::client::Session;
use crate::commands::selection::{SelectedObject, choose};
use crate::commands::show_as;
use crate::manifest::parse_fragment;
use crate::{error_hints, merge, print};

const EDIT_HEADER: &str = "# Lines beginning with # are ignored. An unchanged or empty file aborts the edit.\n";

/// Edits the objects one at a time.
pub(crate) async fn run(connection: &Connection, arguments: EditArguments) -> Result<()> {
    let (session, chosen, mut tally) = choose(connection, &arguments.choice).await?;
    let session = session.writing(&arguments.writing);
    for mut selected in chosen {
        selected.target.subresource = arguments.subresource.clone().unwrap_or_default();
        tally.count(edit(&session, &selected, &arguments).await.with_context(|| format!("edit {}", selected.name)))?;
    }
    tally.finish()
}

async fn edit(session: &Session, selected: &SelectedObject, arguments: &EditArguments) -> Result<&'static str> {
    let mut object = session.get(selected.target.clone(), Representation::Object).await?;
    if !arguments.printing.show_managed_fields {
        print::hide_managed_fields(&mut object);
    }
    let text = print::document(&object, Output::Yaml)?;
    let send = async |edited: &str| send(session, selected, &object, edited, arguments).await;
    let done = edit_until_accepted(&text, arguments.windows_line_endings, send).await?;
    Ok(done.unwrap_or("unchanged"))
}

/// Lets the user edit `text` until `accept` accepts it. Returns `None` if the edit is cancelled.
pub(in crate::commands) async fn edit_until_accepted<T>(
    text: &str,
    is_windows: bool,
    accept: impl AsyncFn(&str) -> Result<T>,
) -> Result<Option<T>> {
    let file =
        tempfile::Builder::new().prefix("xebec-edit-").suffix(".yaml").tempfile().context("create a temporary file")?;
    let mut editor_text = format!("{EDIT_HEADER}{text}");
    loop {
        let edited = open(file.path(), &editor_text, is_windows)?;
        if edited == editor_text || edited.lines().all(|line| line.trim().is_empty() || line.starts_with('#')) {
            print::note("Edit cancelled, no changes made.");
            return Ok(None);
        }
        let error = match accept(&edited).await {
            Ok(accepted) => return Ok(Some(accepted)),
            Err(error) => error_hints::explain(&error),
        };
        print::note(&error);
        editor_text = with_reason(&edited, &error);
    }
}

/// Sends the difference between the original object and the edited text as a patch.
async fn send(
    session: &Session,
    selected: &SelectedObject,
    object: &Value,
    edited: &str,
    arguments: &EditArguments,
) -> Result<&'static str> {
    let mut wanted: Value = parse_fragment(edited)?;
    if arguments.save_config {
        wanted = merge::with_last_applied(&wanted);
    }
    let Some(patch) = merge::three_way(object, &wanted, object) else {
        print::note("Edit cancelled, no changes made.");
        return Ok("unchanged");
    };
    let edited = session.merge(selected.target.clone(), &patch, false).await?;
    if arguments.output_patch {
        print::line(&print::escape(&format!("Patch: {patch}")))?;
    }
    show_as(&selected.name, &arguments.printing, "edited", &edited, DryRun::None)?;
    Ok("edited")
}

/// Opens `editor_text` in the editor and returns the saved text.
fn open(path: &Path, editor_text: &str, is_windows: bool) -> Result<String> {
    let written = if is_windows { editor_text.replace('\n', "\r\n") } else { editor_text.to_owned() };
    std::fs::write(path, written).context("write the file to edit")?;
    let configured =
        ["KUBE_EDITOR", "EDITOR"].iter().find_map(|name| std::env::var(name).ok().filter(|words| !words.is_empty()));
    let editor = configured.unwrap_or_else(|| "vi".to_owned());
    // Use a shell, because the editor variable may include flags, as in `code --wait`.
    let status = Command::new("sh").arg("-c").arg(format!("{editor} \"$1\"")).arg(&editor).arg(path).status();
    let status = status.with_context(|| format!("run {editor}"))?;
    ensure!(status.success(), "the editor {editor} failed with {status}");
    Ok(text::read(path).context("read the edited file")?.replace("\r\n", "\n"))
}

/// Puts the error as comments above the text, replacing an earlier one.
fn with_reason(edited: &str, reason: &str) -> String {
    let rest = edited.lines().skip_while(|line| line.starts_with('#')).map(|line| format!("{line}\n"));
    let reason = reason.lines().map(|line| format!("# {line}\n"));
    std::iter::once(EDIT_HEADER.to_owned()).chain(reason).chain(rest).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_error_replaces_the_previous_one() {
        let once = with_reason(&format!("{EDIT_HEADER}kind: Pod\n"), "error: no\nhint: yes");
        assert_eq!(once, format!("{EDIT_HEADER}# error: no\n# hint: yes\nkind: Pod\n"));
        assert_eq!(with_reason(&once, "error: again"), format!("{EDIT_HEADER}# error: again\nkind: Pod\n"));
    }
}
