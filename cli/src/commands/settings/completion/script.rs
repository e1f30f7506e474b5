//! Implements `xebec completion`: prints a shell script that calls this binary to complete each word.

use anyhow::{Context, Result};
use clap_complete::env::Shells;

use crate::args::CompletionArguments;
use crate::commands::settings::completion::COMPLETE_ENV_VAR;
use crate::print;

/// zsh autoloads the script at the first completion and runs it as a function, so it must then complete that word too.
const ZSH_AUTOLOAD: &str = r#"if [[ "${funcstack[1]}" == "_xebec" ]]; then _clap_dynamic_completer_xebec "$@"; fi
"#;

pub(crate) fn run(arguments: &CompletionArguments) -> Result<()> {
    let name = arguments.shell.to_string();
    let shells = Shells::builtins();
    let shell = shells.completer(&name).with_context(|| format!("completion is not supported for the shell {name}"))?;
    let mut script = Vec::new();
    shell.write_registration(COMPLETE_ENV_VAR, "xebec", "xebec", "xebec", &mut script)?;
    if name == "zsh" {
        script.extend(ZSH_AUTOLOAD.as_bytes());
    }
    print::raw(&script)
}
