//! Rewrites the command line from the preferences: expands aliases, and adds defaults for flags that were not given.

use std::ffi::OsString;
use std::path::PathBuf;
use std::ptr;

use clap::Command;

use super::KubercError;
use super::model::{Alias, Defaults, FlagDefault, Preferences};
use crate::args::CommandLine;

/// Flags that cause local executables to run, now or later. Preferences may come from an untrusted source, so these
/// flags are accepted only on the command line.
const COMMAND_LINE_ONLY_FLAGS: [&str; 4] =
    ["--enable-alpha-plugins", "--enable-helm", "--exec-command", "--helm-command"];

/// Returns the value of `--kuberc`.
pub(super) fn kuberc_flag(root: &Command, words: &[OsString]) -> Option<PathBuf> {
    let typed = CommandLine::read(root, words);
    let index = typed.flag("kuberc").and_then(|flag| typed.index_of(flag))?;
    let word = words.get(index)?;
    let value = word.to_str().and_then(|word| word.split_once('=')).map(|(_, value)| value.into());
    value.or_else(|| words.get(index + 1).map(PathBuf::from))
}

/// Returns the command line with aliases expanded and defaults added.
pub(super) fn apply(
    root: &Command,
    preferences: &Preferences,
    words: Vec<OsString>,
    warn: fn(&str),
) -> Result<Vec<OsString>, KubercError> {
    let typed = words.clone();
    let changed = change(root, preferences, words, warn)?;
    let mut added = changed.iter().filter(|word| !typed.contains(word)).filter_map(|word| word.to_str());
    match added.find_map(|word| COMMAND_LINE_ONLY_FLAGS.into_iter().find(|flag| word.split('=').next() == Some(*flag)))
    {
        Some(flag) => Err(KubercError::CommandLineOnly(flag.to_owned())),
        None => Ok(changed),
    }
}

/// An alias does not inherit the defaults of its command.
fn change(
    root: &Command,
    preferences: &Preferences,
    words: Vec<OsString>,
    warn: fn(&str),
) -> Result<Vec<OsString>, KubercError> {
    let typed = CommandLine::read(root, &words);
    let Some(first) = typed.first() else {
        let typed = typed.first_positional.and_then(|index| Some((index, words.get(index)?)));
        let matched = typed
            .and_then(|(index, word)| Some((index, preferences.aliases.iter().find(|alias| *word == *alias.name)?)));
        return match matched {
            Some((index, alias)) => expand(root, alias, words, index),
            None => Ok(words),
        };
    };
    let is_shadowed = |alias: &&Alias| root.find_subcommand(&alias.name).is_some_and(|command| ptr::eq(command, first));
    if let Some(Alias { name, .. }) = preferences.aliases.iter().find(is_shadowed) {
        warn(&format!("Warning: ignoring the kuberc alias {name:?}: `xebec {name}` is a built-in command"));
    }
    let mut words = words;
    for Defaults { command, options, .. } in &preferences.defaults {
        match find(root, command) {
            None => warn(&format!("Warning: kuberc has defaults for the unknown command {command:?}")),
            Some(matched) if typed.command().is_some_and(|command| ptr::eq(command, matched)) => {
                words = add_defaults(root, words, options, command)?;
            }
            Some(_) => {}
        }
    }
    Ok(words)
}

/// Finds a subcommand by its path, such as `set env`.
fn find<'a>(root: &'a Command, path: &str) -> Option<&'a Command> {
    let found = path.split_whitespace().try_fold(root, |command, name| command.find_subcommand(name));
    found.filter(|command| !ptr::eq(*command, root))
}

/// Replaces an alias with its command and arguments.
fn expand(root: &Command, alias: &Alias, mut words: Vec<OsString>, index: usize) -> Result<Vec<OsString>, KubercError> {
    if find(root, &alias.command).is_none() {
        return Err(KubercError::Command { alias: alias.name.clone(), command: alias.command.clone() });
    }
    let typed = words.split_off(index);
    words.extend(alias.command.split_whitespace().map(OsString::from));
    words.extend(alias.prepend_args.iter().map(OsString::from));
    words.extend(typed.into_iter().skip(1));
    words.extend(alias.append_args.iter().map(OsString::from));
    add_defaults(root, words, &alias.options, &alias.name)
}

/// Inserts defaults for the missing flags after the command name.
fn add_defaults(
    root: &Command,
    mut words: Vec<OsString>,
    defaults: &[FlagDefault],
    command_name: &str,
) -> Result<Vec<OsString>, KubercError> {
    let typed = CommandLine::read(root, &words);
    let rest = words.split_off(typed.args_start);
    for FlagDefault { name, value, .. } in defaults {
        let unknown = || KubercError::Flag { command: command_name.to_owned(), flag: name.clone() };
        let flag = typed.flag(name).ok_or_else(unknown)?;
        if typed.index_of(flag).is_none() {
            words.push(format!("--{name}={value}").into());
        }
    }
    words.extend(rest);
    Ok(words)
}

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;

    use super::*;
    use crate::args::Arguments;
    use crate::kuberc::model;
    use clap::CommandFactory;
    use serde_json::json;

    fn words(line: &str) -> Vec<OsString> {
        line.split(' ').map(OsString::from).collect()
    }

    fn changed(line: &str) -> Result<String, String> {
        let preferences = json!({
            "apiVersion": "kubectl.config.k8s.io/v1beta1",
            "kind": "Preference",
            "defaults": [
                {"command": "delete", "options": [{"name": "interactive", "default": "true"}]},
                {"command": "set env", "options": [{"name": "output", "default": "yaml"}]},
                {"command": "scale", "options": [{"name": "colour", "default": "red"}]},
                {"command": "kustomize", "options": [{"name": "enable-helm", "default": "true"}]},
            ],
            "aliases": [
                {"name": "getn", "command": "get", "prependArgs": ["nodes"], "options": [{"name": "output", "default": "wide"}]},
                {"name": "runx", "command": "run", "options": [{"name": "image", "default": "nginx"}], "appendArgs": ["--", "a"]},
                {"name": "lost", "command": "find"},
                {"name": "up", "command": "get"},
                {"name": "make", "command": "kustomize", "prependArgs": ["--enable-helm", "--helm-command=./x"]},
            ],
        });
        let preferences = model::parse_first(vec![preferences]).unwrap().unwrap();
        let root = Arguments::command();
        let changed = apply(&root, &preferences, words(line), |_| ()).map_err(|error| error.to_string())?;
        Ok(changed.join(OsStr::new(" ")).into_string().unwrap())
    }

    #[test]
    fn alias_expands_to_its_command_and_arguments() {
        let check = |line: &str, expected: &str| assert_eq!(changed(line).as_deref(), Ok(expected), "{line}");
        check("xebec getn n1", "xebec get --output=wide nodes n1");
        check("xebec -v 6 getn n1 -ojson", "xebec -v 6 get nodes n1 -ojson");
        check("xebec runx web", "xebec run --image=nginx web -- a");
        check("xebec up -f a.yaml", "xebec up -f a.yaml");
        assert!(changed("xebec lost").expect_err("there is no such command").contains("\"find\""));
    }

    #[test]
    fn defaults_apply_only_to_missing_flags() {
        let check = |line: &str, expected: &str| assert_eq!(changed(line).as_deref(), Ok(expected), "{line}");
        check("xebec delete pod a", "xebec delete --interactive=true pod a");
        check("xebec delete pod a --interactive=false", "xebec delete pod a --interactive=false");
        check("xebec delete -i pod a", "xebec delete -i pod a");
        check("xebec set env deploy/web A=b", "xebec set env --output=yaml deploy/web A=b");
        check("xebec get pods", "xebec get pods");
        assert!(changed("xebec scale a").expect_err("there is no such flag").contains("--colour"));
    }

    #[test]
    fn flags_that_run_executables_must_be_on_the_command_line() {
        for (line, flag) in [
            ("xebec kustomize .", "--enable-helm"),
            ("xebec make .", "--enable-helm"),
            ("xebec make . --enable-helm", "--helm-command"),
        ] {
            let error = changed(line).expect_err(line);
            assert!(error.contains(flag), "{error}");
        }
        let typed = "xebec kustomize . --enable-helm";
        assert_eq!(changed(typed).as_deref(), Ok(typed));
    }

    #[test]
    fn kuberc_flag_is_found_anywhere_before_the_separator() {
        let root = Arguments::command();
        let check = |line: &str, expected: Option<&str>| {
            assert_eq!(kuberc_flag(&root, &words(line)), expected.map(PathBuf::from))
        };
        check("xebec getn --kuberc a", Some("a"));
        check("xebec --kuberc=a=b get pods", Some("a=b"));
        check("xebec run a --image=b -- --kuberc=a", None);
    }
}
