//! The list of kubectl's commands and flags, with a reason for each that Xebec does not support:
//! `docs/compatibility/kubectl.tsv`.

const LIST: &str = include_str!("../../../docs/compatibility/kubectl.tsv");

/// A kubectl command, or one of its flags.
#[derive(Clone, Copy)]
pub(super) struct CompatibilityRow {
    /// Such as `config set-cluster`. `options` stands for the global flags.
    pub(super) command: &'static str,
    /// Such as `--namespace -n`. Empty in the row for the command itself.
    flag: &'static str,
    /// Why Xebec does not support it, or `None` if it does.
    pub(super) reason: Option<&'static str>,
}

impl CompatibilityRow {
    /// Returns the flag's spellings, such as `--namespace` and `-n`.
    pub(super) fn names(self) -> impl Iterator<Item = &'static str> {
        self.flag.split_whitespace()
    }
}

pub(super) fn rows() -> impl Iterator<Item = CompatibilityRow> {
    LIST.lines().map(|line| {
        let mut columns = line.splitn(4, '\t');
        let mut next = || columns.next().unwrap_or_default();
        // The third column is kubectl's default.
        CompatibilityRow { command: next(), flag: next(), reason: columns.nth(1) }
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fmt::Write;

    use clap::{Arg, Command, CommandFactory};

    use super::*;
    use crate::args::{Arguments, Span};

    /// Finds our command for a kubectl command path. A kubectl subcommand may be a positional value here, as in
    /// `top pods`.
    fn find<'a>(root: &'a Command, path: &str) -> Option<&'a Command> {
        let mut command = root;
        for name in path.split(' ').filter(|name| *name != "options") {
            let is_value = || {
                let mut values = command.get_positionals().flat_map(clap::Arg::get_possible_values);
                values.any(|value| value.matches(name, false))
            };
            command = match command.find_subcommand(name) {
                Some(subcommand) => subcommand,
                None if is_value() => command,
                None => return None,
            };
        }
        Some(command)
    }

    fn has_flag(command: &Command, name: &str) -> bool {
        argument(command, name).is_some()
    }

    fn argument<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
        command.get_arguments().find(|argument| {
            let long = argument.get_long_and_visible_aliases().unwrap_or_default();
            let short = argument.get_short_and_visible_aliases().unwrap_or_default();
            match name.strip_prefix("--") {
                Some(name) => long.contains(&name),
                None => short.iter().any(|letter| name == format!("-{letter}")),
            }
        })
    }

    #[test]
    fn every_kubectl_command_and_flag_is_supported_or_has_a_reason() {
        let mut root = Arguments::command();
        root.build();
        let mut problems = Vec::new();
        for row in rows() {
            let is_supported =
                find(&root, row.command).is_some_and(|command| row.names().all(|name| has_flag(command, name)));
            match row.reason {
                None if !is_supported => problems.push(format!("xebec {} {} is missing", row.command, row.flag)),
                Some(_) if is_supported => {
                    problems.push(format!("xebec {} {} exists, but is listed as unsupported", row.command, row.flag))
                }
                _ => {}
            }
        }
        assert!(problems.is_empty(), "{}", problems.join("\n"));
        assert!(rows().count() > 500, "the list is complete");
    }

    #[test]
    fn help_mentions_intentional_differences_from_kubectl() {
        let mut root = Arguments::command();
        root.build();
        let manual = include_str!("../../../docs/differences/kubectl.md");
        let (_, table) = manual
            .split_once("| command | difference |\n| --- | --- |\n")
            .expect("the manual has the table of differences");
        let cells = table.lines().take_while(|line| line.starts_with('|')).filter_map(|row| row.split('|').nth(1));
        let names = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2));
        let mentions_kubectl =
            |command: &Command| command.get_after_help().is_some_and(|help| help.to_string().contains("kubectl"));
        for name in names.filter(|name| !name.starts_with("--")) {
            let command = find(&root, name).expect(name);
            assert!(
                mentions_kubectl(command) || command.get_subcommands().any(mentions_kubectl),
                "`xebec {name} --help` does not mention the difference from kubectl"
            );
        }
    }

    /// Renders the manual's table of unsupported features: one row per reason, with the flags grouped by command.
    fn table() -> String {
        let mut reasons: BTreeMap<&str, BTreeMap<&str, Vec<&str>>> = BTreeMap::new();
        for row in rows() {
            let Some(reason) = row.reason else { continue };
            let command = if row.command == "options" { "" } else { row.command };
            reasons.entry(reason).or_default().entry(command).or_default().extend(row.names().take(1));
        }
        let mut table = String::new();
        for (reason, commands) in reasons {
            let names = commands
                .iter()
                .map(|(command, flags)| format!("`{}`", format!("{command} {}", flags.join(" ")).trim()));
            let _infallible = writeln!(table, "| {} | {reason} |", names.collect::<Vec<_>>().join(", "));
        }
        table
    }

    /// Normalizes a default for comparison: all spellings of "unset" become empty, and durations take their canonical
    /// form.
    fn normalize(default: &str) -> String {
        match default.parse::<Span>() {
            Ok(Span(time)) if time.is_zero() => String::new(),
            Ok(time) => time.to_string(),
            Err(_) if ["false", "-1"].contains(&default) => String::new(),
            Err(_) => default.to_owned(),
        }
    }

    /// Returns our default, unless the help text describes it or the flag is ignored (its id starts with `_`).
    fn default(argument: &Arg) -> Option<String> {
        let is_explained = argument.get_help().is_some_and(|help| help.to_string().contains("[default: "));
        let values: Vec<_> = argument.get_default_values().iter().map(|value| value.to_string_lossy()).collect();
        (!is_explained && !argument.get_id().as_str().starts_with('_')).then(|| values.join(","))
    }

    #[test]
    fn manual_lists_defaults_that_differ_from_kubectl() {
        let mut root = Arguments::command();
        root.build();
        let mut table = String::new();
        let kubectl_default = LIST.lines().map(|line| line.split('\t').nth(2).unwrap_or_default());
        for (row, kubectl_default) in rows()
            .zip(kubectl_default)
            .filter(|(row, kubectl_default)| row.reason.is_none() && !kubectl_default.is_empty())
        {
            // Without -o, each command has its own output format.
            let Some(name) = row.names().next().filter(|name| *name != "--output") else { continue };
            let xebec_default = find(&root, row.command).and_then(|command| default(argument(command, name)?));
            let Some(xebec_default) =
                xebec_default.filter(|xebec_default| normalize(xebec_default) != normalize(kubectl_default))
            else {
                continue;
            };
            let command = if row.command == "options" { "" } else { row.command };
            let flag = format!("{command} {name}");
            let _infallible = writeln!(table, "| `{}` | `{kubectl_default}` | `{xebec_default}` |", flag.trim());
        }
        let manual = include_str!("../../../docs/differences/kubectl.md");
        assert!(
            manual.contains(&format!("| --- | --- | --- |\n{table}\n")),
            "docs/differences/kubectl.md needs this table:\n{table}"
        );
    }

    #[test]
    fn manual_lists_unsupported_commands_and_flags() {
        let manual = include_str!("../../../docs/differences/kubectl.md");
        assert!(manual.contains(&table()), "docs/differences/kubectl.md needs this table:\n{}", table());
    }
}
