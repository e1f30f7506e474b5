//! Plugins: executables named `xebec-NAME` or `kubectl-NAME`, which run as `xebec NAME`.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};
use clap::CommandFactory;
use xebec_cli_input::executables::{is_executable, search_dirs};

use crate::args::{Arguments, PluginCommand};
use crate::print;

/// In order of precedence.
const PREFIXES: [&str; 2] = ["xebec", "kubectl"];

/// Lists the plugins in `PATH`.
pub(crate) fn run(command: &PluginCommand) -> Result<()> {
    let PluginCommand::List { name_only } = command;
    let found = list_plugins(&search_dirs());
    ensure!(!found.is_empty(), "unable to find any plugins in your PATH: plugins are named xebec-NAME or kubectl-NAME");
    let mut names = BTreeSet::new();
    for path in &found {
        let name = path.file_name().unwrap_or_default();
        let display_path = if *name_only { Path::new(name) } else { path.as_path() };
        print::line(&print::escape(&display_path.display().to_string()))?;
        if !is_executable(path) {
            print::note(&format!("  - warning: {} identified as a plugin, but it is not executable", path.display()));
        } else if !names.insert(name) {
            print::note(&format!(
                "  - warning: {} is overshadowed by a plugin of the same name earlier in PATH",
                path.display()
            ));
        }
    }
    Ok(())
}

/// Replaces this process with the plugin that the command line names. Returns `None` if there is no such plugin, or the
/// error if it cannot be executed.
pub(crate) fn exec_if_plugin(line: &[OsString]) -> Option<anyhow::Error> {
    let first = line.first().and_then(|word| word.to_str())?;
    if first.starts_with('-') || Arguments::command().find_subcommand(first).is_some() {
        return None;
    }
    let (executable, used) = find_plugin(line, &search_dirs())?;
    let failed = Command::new(&executable).args(&line[used..]).exec();
    Some(anyhow::Error::from(failed).context(format!("run {}", executable.display())))
}

/// Finds the plugin with the longest matching name, and the number of words that it consumes. For `a b-c --flag`,
/// `xebec-a-b_c` wins over `xebec-a`.
fn find_plugin(line: &[OsString], dirs: &[PathBuf]) -> Option<(PathBuf, usize)> {
    let words = line.iter().map_while(|word| word.to_str().filter(|word| !word.starts_with('-')));
    let words: Vec<String> = words.map(|word| word.replace('-', "_")).collect();
    let lengths = (1..=words.len()).rev();
    let mut names =
        lengths.flat_map(|used| PREFIXES.map(|prefix| (format!("{prefix}-{}", words[..used].join("-")), used)));
    names.find_map(|(name, used)| {
        let executable = dirs.iter().map(|dir| dir.join(&name)).find(|path| is_executable(path))?;
        Some((executable, used))
    })
}

fn list_plugins(dirs: &[PathBuf]) -> Vec<PathBuf> {
    let is_plugin = |name: &OsStr| {
        let name = name.to_string_lossy();
        PREFIXES.iter().any(|prefix| name.strip_prefix(prefix).is_some_and(|rest| rest.starts_with('-')))
    };
    let plugins_in = |dir: &PathBuf| {
        let entries = std::fs::read_dir(dir).into_iter().flatten().filter_map(Result::ok);
        let mut found: Vec<PathBuf> =
            entries.filter(|entry| is_plugin(&entry.file_name())).map(|entry| entry.path()).collect();
        found.sort();
        found
    };
    dirs.iter().flat_map(plugins_in).collect()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn line(words: &str) -> Vec<OsString> {
        words.split(' ').map(OsString::from).collect()
    }

    #[test]
    fn longest_matching_name_wins() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let make = |name: &str, mode| {
            let path = dir.path().join(name);
            std::fs::write(&path, "").unwrap();
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode)).unwrap();
        };
        for name in ["kubectl-ship", "kubectl-ship-sail_out", "xebec-ship"] {
            make(name, 0o755);
        }
        make("xebec-idle", 0o644);
        let dirs = [dir.path().to_owned()];
        let check = |words: &str, expected: Option<(&str, usize)>| {
            let found = find_plugin(&line(words), &dirs);
            let expected = expected.map(|(name, used)| (dir.path().join(name), used));
            assert_eq!(found, expected, "{words}");
        };
        check("ship sail-out now -v", Some(("kubectl-ship-sail_out", 2)));
        check("ship home", Some(("xebec-ship", 1)));
        check("ship --fast sail-out", Some(("xebec-ship", 1)));
        check("idle", None);
        check("boat", None);
        assert_eq!(list_plugins(&dirs).len(), 4, "non-executable plugins are listed too");
    }

    #[test]
    fn built_in_commands_never_run_plugins() {
        assert!(
            exec_if_plugin(&line("get pods")).is_none()
                && exec_if_plugin(&line("--nope")).is_none()
                && exec_if_plugin(&[]).is_none()
        );
    }
}
