//! Opens a link in the user's browser.

use std::process::Stdio;

use crate::print;

/// Returns `None` on a machine without a desktop or `$BROWSER`.
pub(super) fn program() -> Option<String> {
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    let desktop = variable("DISPLAY").or(variable("WAYLAND_DISPLAY")).map(|_| "xdg-open".to_owned());
    desktop.or(variable("BROWSER"))
}

pub(super) fn open(link: &str) {
    let Some(program) = program() else { return };
    let mut command = tokio::process::Command::new(&program);
    // In its own process group, so that Ctrl-C does not close the browser.
    command.arg(link).process_group(0).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    if let Err(error) = command.spawn() {
        print::note(&format!("Cannot run {program} ({error}); open the link in a browser."));
    }
}
