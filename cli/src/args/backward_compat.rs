//! Backward compatibility tests: every command, flag, environment variable and config file key of past releases must
//! still exist. `integration-tests/released` holds each release's `--help` output and config files with all keys.

use std::collections::BTreeSet;
use std::fs::{read_dir, read_to_string};
use std::path::{Path, PathBuf};

use clap::{Command, CommandFactory};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::{AgentArguments, Arguments, ServerArguments};
use crate::settings;

fn releases() -> Vec<PathBuf> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../integration-tests/released");
    read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect()
}

#[test]
fn flags_of_past_releases_are_still_accepted() {
    let mut commands = Arguments::command();
    commands.build();
    let mut checked = 0;
    for release in releases() {
        let help = read_to_string(release.join("help.txt")).unwrap();
        for section in help.split("$ xebec ").skip(1) {
            let (command_line, text) = section.split_once('\n').unwrap();
            let path: Vec<&str> = command_line.split_whitespace().filter(|word| *word != "--help").collect();
            let removed: Vec<String> =
                flags_in_help(text).difference(&accepted_flags(find(&commands, &path))).cloned().collect();
            assert!(removed.is_empty(), "`xebec {}` no longer accepts {removed:?}", path.join(" "));
            checked += 1;
        }
    }
    assert!(checked > 0);
}

#[test]
fn config_files_of_past_releases_keep_their_meaning() {
    for release in releases() {
        assert_round_trips::<ServerArguments>(&release.join("server.yaml"));
        assert_round_trips::<AgentArguments>(&release.join("agent.yaml"));
    }
}

fn assert_round_trips<S: Serialize + DeserializeOwned + Default>(file: &Path) {
    let written: Map<String, Value> = settings::read(file).unwrap();
    assert_eq!(settings::explicit_values(&settings::read::<S>(file).unwrap()).unwrap(), written, "{}", file.display());
}

fn find<'a>(command: &'a Command, path: &[&str]) -> &'a Command {
    path.iter().fold(command, |command, name| {
        command.find_subcommand(name).unwrap_or_else(|| panic!("the command {path:?} no longer exists"))
    })
}

/// Returns the flags and environment variables that a help text defines.
fn flags_in_help(help: &str) -> BTreeSet<String> {
    // Only at clap's two indentations for options: a wrapped description may also start a line with a flag.
    let flags = help.lines().filter(|line| line.starts_with("  -") || line.starts_with("      --"));
    let flags = flags.flat_map(|line| {
        line.split([' ', ',', '[', '<', '.']).take_while(|word| word.starts_with('-') || word.is_empty())
    });
    let variables =
        help.split("[env:").skip(1).map(|rest| rest.trim_start().split(['=', ']']).next().unwrap_or_default());
    flags.chain(variables).filter(|word| !word.is_empty() && *word != "-").map(str::to_owned).collect()
}

fn accepted_flags(command: &Command) -> BTreeSet<String> {
    let names_of = |argument: &clap::Arg| {
        let long = argument.get_long_and_visible_aliases().into_iter().flatten().map(|name| format!("--{name}"));
        let short = argument.get_short_and_visible_aliases().into_iter().flatten().map(|name| format!("-{name}"));
        let variable = argument.get_env().map(|name| name.to_string_lossy().into_owned());
        long.chain(short).chain(variable).collect::<Vec<_>>()
    };
    command.get_arguments().flat_map(names_of).collect()
}
