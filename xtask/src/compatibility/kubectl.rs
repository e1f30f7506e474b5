//! Generates `docs/compatibility/kubectl.tsv`: every kubectl command and flag with its default, parsed from kubectl's
//! help. The last column is written by hand and preserved; it explains why `xebec` deliberately lacks an entry. The
//! tests of `xebec` check the list against the CLI.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::artifacts::workspace;

/// Skipped, because alpha commands are short-lived.
const ALPHA: &str = "alpha";

/// A command and one of its flags, including the short form. An empty flag stands for the command itself.
type Row = (String, String);

/// Maps each row to its default value, which is empty for commands.
type Rows = BTreeMap<Row, String>;

pub(super) fn write(kubectl: &Path) -> Result<()> {
    let path = workspace().join("docs/compatibility/kubectl.tsv");
    let existing = std::fs::read_to_string(&path).unwrap_or_default();
    let reasons = reasons(&existing);
    let mut rows = Rows::new();
    walk(kubectl, "", &mut rows)?;
    ensure!(rows.len() > 500, "found only {} commands and flags: the format of kubectl's help has changed", rows.len());
    std::fs::write(&path, text(&rows, &reasons)).with_context(|| format!("write {}", path.display()))
}

fn text(rows: &Rows, reasons: &BTreeMap<Row, String>) -> String {
    let line = |(row, default): (&Row, &String)| {
        let reason = reasons.get(row).map(String::as_str).unwrap_or_default();
        format!("{}\n", format!("{}\t{}\t{default}\t{reason}", row.0, row.1).trim_end())
    };
    rows.iter().map(line).collect()
}

fn reasons(table: &str) -> BTreeMap<Row, String> {
    let reason = |line: &str| {
        let mut columns = line.splitn(4, '\t').map(str::to_owned);
        Some(((columns.next()?, columns.next()?), columns.nth(1)?))
    };
    table.lines().filter_map(reason).collect()
}

/// Collects the rows of a command and its subcommands. The flags listed by `kubectl options` apply to every command.
fn walk(kubectl: &Path, command: &str, rows: &mut Rows) -> Result<()> {
    let page = HelpPage::read(&help(kubectl, command)?);
    let parent = command.rsplit_once(' ').map_or("", |(parent, _)| parent);
    for name in &page.aliases {
        rows.insert((join_command(parent, name), String::new()), String::new());
    }
    rows.extend(page.flags.into_iter().map(|(flag, default)| ((command.to_owned(), flag), default)));
    for name in page.commands.iter().filter(|name| *name != ALPHA) {
        let subcommand = join_command(command, name);
        rows.insert((subcommand.clone(), String::new()), String::new());
        walk(kubectl, &subcommand, rows)?;
    }
    if command.is_empty() {
        let shared = HelpPage::read(&help(kubectl, "options")?);
        rows.insert(("options".to_owned(), String::new()), String::new());
        rows.extend(shared.flags.into_iter().map(|(flag, default)| (("options".to_owned(), flag), default)));
    }
    Ok(())
}

fn join_command(command: &str, name: &str) -> String {
    format!("{command} {name}").trim_start().to_owned()
}

/// Returns a command's help text. Runs with an empty environment so that no plugins are found.
fn help(kubectl: &Path, command: &str) -> Result<String> {
    let words = command.split_whitespace().chain((command != "options").then_some("--help"));
    let output = Command::new(kubectl).args(words).env_clear().output();
    let output = output.with_context(|| format!("run {} --help", kubectl.display()))?;
    ensure!(output.status.success(), "kubectl {command} --help failed with {}", output.status);
    String::from_utf8(output.stdout).context("kubectl's help is not UTF-8")
}

/// The subcommands, aliases and flags in a help text.
#[derive(Debug, Default, PartialEq)]
struct HelpPage {
    commands: Vec<String>,
    /// Aliases of the command, excluding its primary name.
    aliases: Vec<String>,
    /// Each flag with its default value.
    flags: Vec<(String, String)>,
}

impl HelpPage {
    fn read(help: &str) -> HelpPage {
        let mut page = HelpPage::default();
        let mut section = "";
        for line in help.lines() {
            if let Some(name) = line.strip_suffix(':').filter(|line| !line.starts_with([' ', '\t'])) {
                section = name;
            } else if section == "Aliases" && !line.is_empty() {
                page.aliases.extend(line.split(", ").skip(1).map(str::to_owned));
            } else if section.contains("Commands") {
                let name = line.strip_prefix("  ").and_then(|line| line.split(' ').next());
                page.commands.extend(name.filter(|name| !name.is_empty()).map(str::to_owned));
            } else if section.to_lowercase().contains("options") {
                page.flags.extend(line.strip_prefix("    -").and_then(flag));
            }
        }
        page
    }
}

/// Parses `o, --output='yaml':` into `--output -o` and `yaml`. An empty string or list becomes an empty default.
fn flag(line: &str) -> Option<(String, String)> {
    let (names, default) = line.split_once('=')?;
    let default = default.strip_suffix(':').unwrap_or(default).trim_matches('\'');
    let list = default.strip_prefix('[').and_then(|list| list.strip_suffix(']'));
    let names = match names.split_once(", -") {
        Some((letter, long)) => format!("-{long} -{letter}"),
        None => names.starts_with('-').then(|| format!("-{names}"))?,
    };
    Some((names, list.unwrap_or(default).to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HELP: &str = "\
Set things.

Aliases:
set, s

Available Commands:
  image   Update images
  env     Update variables

Examples:
  # Set
  kubectl set image

Options:
    --all=false:
\tAll of them

    -f, --filename=[]:
\tFiles --that=text

    -o, --output='yaml':
\tHow

    --address=[localhost]:
\tWhere

Usage:
  kubectl set [flags]
";

    #[test]
    fn help_page_is_parsed_into_commands_aliases_and_flags() {
        let texts = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>();
        let (commands, aliases) = (texts(&["image", "env"]), texts(&["s"]));
        let flags = [("--all", "false"), ("--filename -f", ""), ("--output -o", "yaml"), ("--address", "localhost")];
        let flags = flags.map(|(flag, default)| (flag.to_owned(), default.to_owned())).to_vec();
        assert_eq!(HelpPage::read(HELP), HelpPage { commands, aliases, flags });
    }

    #[test]
    fn handwritten_reasons_survive_regeneration() {
        let old = "a\na\t--b -c\t5\twhy not\n";
        let row = |flag: &str, default: &str| (("a".to_owned(), flag.to_owned()), default.to_owned());
        let mut rows = Rows::from([row("", ""), row("--b -c", "5")]);
        assert_eq!(text(&rows, &reasons(old)), old);
        rows.extend([row("--b -c", "6"), row("--new", "true")]);
        assert_eq!(text(&rows, &reasons(old)), "a\na\t--b -c\t6\twhy not\na\t--new\ttrue\n");
    }
}
