//! Tests that every `xebec` command in a code block of the README and the manual parses.

use std::fs::{read_dir, read_to_string};
use std::path::{Path, PathBuf};

use clap::Parser;

use super::Arguments;
use super::reference::GENERATED;

fn pages() -> Vec<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let manual = files_below(&root.join("docs")).into_iter();
    let manual = manual.filter(|path| path.extension().is_some_and(|end| end == "md"));
    manual.filter(|path| !read_to_string(path).unwrap().contains(GENERATED)).chain([root.join("README.md")]).collect()
}

fn files_below(directory: &Path) -> Vec<PathBuf> {
    let entries = read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    entries.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect()
}

/// Returns the lines of the page's fenced and indented code blocks.
fn lines(page: &str) -> Vec<&str> {
    let mut is_fenced = false;
    let lines = page.lines().filter_map(|line| {
        let is_fence = line.starts_with("```");
        is_fenced ^= is_fence;
        if is_fenced { Some(line).filter(|_| !is_fence) } else { line.strip_prefix("    ") }
    });
    lines.map(|line| line.strip_prefix("$ ").unwrap_or(line)).collect()
}

/// Splits a shell line into the argument lists of its `xebec` commands.
fn commands(line: &str) -> Vec<Vec<String>> {
    if let Some((before, rest)) = line.split_once("$(").or_else(|| line.split_once("<(")) {
        let (inner, after) = rest.split_once(')').expect("the substitution has a closing parenthesis");
        return [commands(inner), commands(&format!("{before}pod/x{after}"))].concat();
    }
    let words = shlex::split(line).unwrap_or_default();
    let commands = words.split(|word| ["&&", "|", ">"].contains(&word.as_str()));
    let commands =
        commands.map(|words| words.iter().skip_while(|word| word.contains('=')).cloned().collect::<Vec<_>>());
    commands.filter(|words| words.first().is_some_and(|word| word == "xebec")).collect()
}

#[test]
fn documented_commands_parse() {
    let mut parsed = 0;
    for path in pages() {
        let page = read_to_string(&path).unwrap();
        // Lines that start with a space belong to diagrams.
        let lines = lines(&page).into_iter().filter(|line| line.contains("xebec ") && !line.starts_with(' '));
        for command in lines.flat_map(commands) {
            if let Err(error) = Arguments::try_parse_from(&command)
                && error.kind() != clap::error::ErrorKind::DisplayHelp
            {
                panic!("{}: `{}`: {error}", path.display(), command.join(" "));
            }
            parsed += 1;
        }
    }
    assert!(parsed > 40, "only {parsed} commands were found");
}
