//! Enforces the order of each crate's top-level modules, so that a module can be understood and changed without those
//! above it.
//!
//! The crate root declares its modules in layers, lowest first, separated by blank lines. A module may use lower layers
//! only, also through a re-export in the root.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;

use super::tree::SourceFile;
use super::{Finding, SourceTree};

pub(super) fn check(tree: &SourceTree) -> Result<Vec<Finding>> {
    let mut findings = Vec::new();
    for root in tree.rust_files() {
        let dir = root.path.strip_suffix("lib.rs").or_else(|| root.path.strip_suffix("main.rs"));
        let Some(dir) = dir.filter(|dir| dir.ends_with("/src/")) else { continue };
        let layers = Layers::parse(&root.text);
        for file in tree.rust_files().filter(|file| !is_for_tests(file)) {
            let problems = file.path.strip_prefix(dir).map(|path| layers.problems(path, &file.text));
            let finding = |problem| Finding { rule: "module-layers", path: file.path.clone(), problem };
            findings.extend(problems.into_iter().flatten().map(finding));
        }
    }
    Ok(findings)
}

/// The declarations of a crate root.
struct Layers<'a> {
    layer_of_module: BTreeMap<&'a str, usize>,
    module_of_reexport: BTreeMap<&'a str, &'a str>,
}

impl<'a> Layers<'a> {
    fn parse(root: &'a str) -> Self {
        let mut layer_of_module = BTreeMap::new();
        for (layer, group) in root.split("\n\n").enumerate() {
            let modules = group.lines().filter_map(|line| declaration(line, "mod ")?.strip_suffix(';'));
            // `compat` holds deprecated aliases for all layers.
            layer_of_module.extend(modules.filter(|module| *module != "compat").map(|module| (module, layer)));
        }
        let mut module_of_reexport = BTreeMap::new();
        let statements = root.match_indices('\n').filter_map(|(at, _)| declaration(&root[at + 1..], "use "));
        for path in statements.filter_map(|rest| rest.split(';').next()) {
            let mut names = path.split(is_separator).filter(|name| !["", "crate", "self"].contains(name));
            if let Some(module) = names.next().filter(|module| layer_of_module.contains_key(module)) {
                module_of_reexport.extend(names.map(|name| (name, module)));
            }
        }
        Self { layer_of_module, module_of_reexport }
    }

    /// Returns the top-level module that a name in the crate root refers to, and its layer.
    fn resolve(&self, name: &str) -> Option<(&'a str, usize)> {
        let reexported = || self.layer_of_module.get_key_value(self.module_of_reexport.get(name)?);
        self.layer_of_module.get_key_value(name).or_else(reexported).map(|(module, layer)| (*module, *layer))
    }

    /// Checks one file, whose `path` is relative to `src/`.
    fn problems(&self, path: &str, text: &str) -> BTreeSet<String> {
        let modules: Vec<&str> = path.trim_end_matches("/mod.rs").trim_end_matches(".rs").split('/').collect();
        let own = modules[0];
        let Some(&own_layer) = self.layer_of_module.get(own) else { return BTreeSet::new() };
        let used = names_used_from_root(modules.len(), text);
        let used = used.iter().filter_map(|name| self.resolve(name));
        let too_high = used.filter(|(other, layer)| *other != own && *layer >= own_layer);
        too_high
            .map(|(other, _)| format!("{own} uses {other}, which is not in a lower layer of the crate root"))
            .collect()
    }
}

/// Returns what follows `keyword` if the text starts with it, after an optional visibility.
fn declaration<'a>(text: &'a str, keyword: &str) -> Option<&'a str> {
    ["", "pub ", "pub(crate) "].iter().find_map(|visibility| text.strip_prefix(visibility)?.strip_prefix(keyword))
}

fn is_separator(letter: char) -> bool {
    !letter.is_alphanumeric() && letter != '_'
}

/// Tests and their fixtures may use any layer.
fn is_for_tests(file: &SourceFile) -> bool {
    file.is_test() || ["_tests.rs", "/testing.rs", "/testing/"].iter().any(|part| file.path.contains(part))
}

/// Returns the names that follow `crate::`, or `depth` times `super::`, outside comments and unit tests.
fn names_used_from_root(depth: usize, text: &str) -> BTreeSet<String> {
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let code: String = code.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
    let roots = ["crate::".to_owned(), "super::".repeat(depth)];
    let starts = roots.iter().flat_map(|root| code.match_indices(root.as_str()).map(|(at, _)| (at, at + root.len())));
    // Skip matches in the middle of a longer path.
    let paths = starts.filter(|(at, _)| !code[..*at].ends_with([':', '_']));
    paths.flat_map(|(_, end)| first_segments(&code[end..])).map(str::to_owned).collect()
}

/// Returns the first segment of a path, or of each path in a `{…}` group.
fn first_segments(path: &str) -> Vec<&str> {
    fn first(path: &str) -> &str {
        path.trim_start().split(is_separator).next().unwrap_or_default()
    }
    let Some(group) = path.strip_prefix('{') else { return vec![first(path)] };
    let (mut depth, mut segments) = (0, Vec::new());
    for part in group.split_inclusive([',', '{', '}']) {
        if depth == 0 {
            segments.push(first(part));
        }
        match part.chars().next_back() {
            Some('{') => depth += 1,
            Some('}') if depth == 0 => break,
            Some('}') => depth -= 1,
            _ => {}
        }
    }
    segments
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOT: &str = "//! A crate.\n\nmod cache;\n\npub mod registry;\n\nmod grpc;\nmod rest;\n\nmod compat;\n\n\
                        pub use registry::{\n    Registry,\n};\n";
    const UPWARDS: &str = "cache uses registry, which is not in a lower layer of the crate root";

    fn problems(path: &str, text: &str) -> Vec<String> {
        let files = [("a/src/lib.rs".to_owned(), ROOT), (format!("a/src/{path}"), text)];
        let files = files.map(|(path, text)| SourceFile { path, text: text.to_owned() });
        let findings = check(&SourceTree { root: ".".into(), files: files.into() }).unwrap();
        findings.into_iter().map(|finding| finding.problem).collect()
    }

    #[test]
    fn use_of_a_higher_or_equal_layer_is_rejected_in_every_spelling() {
        for (path, text) in [
            ("cache/entry.rs", "use crate::registry::Stored;"),
            ("cache/entry.rs", "fn f(stored: &crate::registry::Stored) {}"),
            ("cache/entry.rs", "use crate::{cache::{keys, Entry}, registry::Stored};"),
            ("cache/entry.rs", "use super::super::registry::Stored;"),
            ("cache/mod.rs", "use super::registry::Stored;"),
            ("cache.rs", "use crate::Registry;"),
        ] {
            assert_eq!(problems(path, text), [UPWARDS], "{path}: {text}");
        }
        let sideways = "rest uses grpc, which is not in a lower layer of the crate root";
        assert_eq!(problems("rest/list.rs", "use crate::grpc::list;"), [sideways]);
    }

    #[test]
    fn lower_layers_aliases_tests_and_comments_are_allowed() {
        for (path, text) in [
            ("registry/get.rs", "use crate::cache::Cache;"),
            ("cache/entry.rs", "use super::registry::Stored;"),
            ("cache/mod.rs", "pub use crate::compat::cache::*;"),
            ("cache/tests.rs", "use crate::registry::testing;"),
            ("cache/mod.rs", "#[cfg(test)]\nmod tests {\n    use crate::registry::testing;\n}\n"),
            ("cache/mod.rs", "/// See [`crate::registry`]."),
        ] {
            assert_eq!(problems(path, text), [""; 0], "{path}: {text}");
        }
    }
}
