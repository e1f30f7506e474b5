//! Classifies the words of a command line as subcommands, flags or positional arguments before clap parses them.

use std::ffi::OsString;
use std::ptr;

use clap::{Arg, ArgAction, Command};

/// A scanned command line, whose first word is the executable.
pub(crate) struct CommandLine<'a> {
    /// The chain of commands, starting with the root.
    commands: Vec<&'a Command>,
    /// Index of the first word after the last command name.
    pub(crate) args_start: usize,
    /// Index of the first word that is neither a flag nor a command.
    pub(crate) first_positional: Option<usize>,
    /// The recognized flags, each with the index of its word.
    flags: Vec<(usize, &'a Arg)>,
}

impl<'a> CommandLine<'a> {
    /// Scans the words up to `--`; the rest belongs to another command.
    pub(crate) fn read(root: &'a Command, words: &[OsString]) -> CommandLine<'a> {
        let mut scanned =
            CommandLine { commands: vec![root], args_start: 1, first_positional: None, flags: Vec::new() };
        let mut index = 1;
        while let Some(word) = words.get(index).map(|word| word.to_string_lossy()).filter(|word| word != "--") {
            let has_value = scanned.scan_word(index, &word);
            index += if has_value { 2 } else { 1 };
        }
        scanned
    }

    /// Classifies one word. Returns whether the next word is its value.
    fn scan_word(&mut self, index: usize, word: &str) -> bool {
        if word.len() > 1 && word.starts_with('-') {
            return self.scan_flags(index, word);
        }
        let subcommand = self.command().and_then(|command| command.find_subcommand(word));
        match subcommand.filter(|_| self.first_positional.is_none()) {
            Some(command) => {
                self.commands.push(command);
                self.args_start = index + 1;
            }
            None => self.first_positional = self.first_positional.or(Some(index)),
        }
        false
    }

    /// Records one long flag or a group of short flags. Returns whether the next word is a flag value.
    fn scan_flags(&mut self, index: usize, word: &str) -> bool {
        if let Some(name) = word.strip_prefix("--") {
            let found = self.flag(name.split('=').next().unwrap_or_default());
            self.flags.extend(found.map(|flag| (index, flag)));
            return !name.contains('=') && found.is_some_and(takes_next);
        }
        let mut letters = word.chars().skip(1).peekable();
        while let Some(letter) = letters.next() {
            let Some(flag) = self.find(|flag| flag.get_short() == Some(letter)) else { return false };
            self.flags.push((index, flag));
            if flag.get_action().takes_values() {
                return letters.peek().is_none() && takes_next(flag);
            }
        }
        false
    }

    /// Returns the top-level subcommand.
    pub(crate) fn first(&self) -> Option<&'a Command> {
        self.commands.get(1).copied()
    }

    /// Returns the innermost subcommand.
    pub(crate) fn command(&self) -> Option<&'a Command> {
        self.commands.last().copied()
    }

    /// Finds a flag of the current command by its long name or alias.
    pub(crate) fn flag(&self, name: &str) -> Option<&'a Arg> {
        let is_alias = |flag: &Arg| flag.get_all_aliases().is_some_and(|aliases| aliases.contains(&name));
        self.find(|flag| flag.get_long() == Some(name) || is_alias(flag))
    }

    fn find(&self, predicate: impl Fn(&Arg) -> bool) -> Option<&'a Arg> {
        let (current, ancestors) = self.commands.split_last()?;
        let shared =
            ancestors.iter().rev().copied().flat_map(Command::get_arguments).filter(|flag| flag.is_global_set());
        current.get_arguments().chain(shared).find(|flag| predicate(flag))
    }

    /// Returns the boolean flag at this index, if the word holds no other flag.
    fn switch(&self, index: usize) -> Option<&'a Arg> {
        let mut flags_at_index =
            self.flags.iter().filter(|(flag_index, _)| *flag_index == index).map(|(_, flag)| *flag);
        let first = flags_at_index.next().filter(|flag| matches!(flag.get_action(), ArgAction::SetTrue));
        first.filter(|_| flags_at_index.next().is_none())
    }

    /// Returns the index of the last word that contains this flag.
    pub(crate) fn index_of(&self, wanted: &Arg) -> Option<usize> {
        self.flags.iter().rev().find(|(_, flag)| ptr::eq(*flag, wanted)).map(|(index, _)| *index)
    }
}

/// Whether the flag consumes the next word. A flag with an optional value does not.
fn takes_next(flag: &Arg) -> bool {
    let needs_value = flag.get_num_args().is_none_or(|count| count.min_values() > 0);
    flag.get_action().takes_values() && !flag.is_require_equals_set() && needs_value
}

/// Rewrites Go-style boolean flags for clap: `--watch=true` becomes `--watch`, and `--watch=false` is dropped. If a
/// flag is repeated, the last occurrence wins.
pub(crate) fn normalize_bool_flags(root: &Command, words: Vec<OsString>) -> Vec<OsString> {
    let scanned = CommandLine::read(root, &words);
    let normalize = |(index, word): (usize, OsString)| {
        let Some(flag) = scanned.switch(index) else { return Some(word) };
        let is_last = scanned.index_of(flag) == Some(index);
        match word.to_str().and_then(parse_bool_flag) {
            Some((name, true)) if is_last => Some(OsString::from(name)),
            None if is_last => Some(word),
            _ => None,
        }
    };
    words.into_iter().enumerate().filter_map(normalize).collect()
}

/// Parses `--name=true` or `-n=true` into the flag and its value.
fn parse_bool_flag(word: &str) -> Option<(&str, bool)> {
    let (name, value) = word.split_once('=').filter(|(name, _)| name.starts_with("--") || name.len() == 2)?;
    match value {
        "true" | "True" | "TRUE" | "t" | "T" | "1" => Some((name, true)),
        "false" | "False" | "FALSE" | "f" | "F" | "0" => Some((name, false)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Arguments;
    use clap::CommandFactory;

    fn words(line: &str) -> Vec<OsString> {
        line.split(' ').map(OsString::from).collect()
    }

    #[test]
    fn flag_values_are_not_taken_for_commands() {
        let root = Arguments::command();
        let check = |line: &str, command: &str, args_start: usize, first_positional: Option<usize>| {
            let scanned = CommandLine::read(&root, &words(line));
            let found = scanned.command().map(Command::get_name);
            assert_eq!(
                (found, scanned.args_start, scanned.first_positional),
                (Some(command), args_start, first_positional),
                "{line}"
            );
        };
        check("xebec -n get rollout -v 6 status deploy/web", "status", 7, Some(7));
        check("xebec --namespace=get getn a", "xebec", 1, Some(2));
        check("xebec run a -it --image b get", "run", 2, Some(2));
        check("xebec config use home", "use-context", 3, Some(3));
        check("xebec exec web -- get", "exec", 2, Some(2));
        check("xebec server --cluster-init --name m1", "server", 2, None);
    }

    #[test]
    fn boolean_flags_accept_a_value_like_kubectl() {
        let root = Arguments::command();
        let check = |line: &str, expected: &str| {
            assert_eq!(normalize_bool_flags(&root, words(line)), words(expected), "{line}")
        };
        check("xebec delete pod a --ignore-not-found=true --now=false", "xebec delete pod a --ignore-not-found");
        check("xebec get pods -A=true -w=0 -l a=true", "xebec get pods -A -l a=true");
        check("xebec delete pod a --force --now --force=false --now=true", "xebec delete pod a --now");
        check("xebec get pods -Ala=true --watch=maybe", "xebec get pods -Ala=true --watch=maybe");
        check("xebec apply -f a --server-side=false", "xebec apply -f a --server-side=false");
        check("xebec run a --image=b -- --watch=true", "xebec run a --image=b -- --watch=true");
    }
}
