//! Holds the desired contents of an nftables table and computes the smallest script that updates the loaded one.

use std::collections::BTreeMap;
use std::fmt::Write;

use super::TABLE;

/// Element keys with their values. Values are empty in sets.
type Elements = BTreeMap<String, String>;

/// The previous state of each object that has been modified since changes were last taken.
#[derive(Debug, Clone, Default)]
struct PreviousState {
    chains: BTreeMap<String, Option<Vec<String>>>,
    /// Whether each set existed before.
    sets: BTreeMap<String, bool>,
    elements: BTreeMap<String, BTreeMap<String, Option<String>>>,
}

/// The desired table. Names of deleted chains and sets are never reused.
#[derive(Debug, Clone, Default)]
pub(super) struct PolicyTable {
    chains: BTreeMap<String, Vec<String>>,
    /// The element type of each set.
    sets: BTreeMap<String, &'static str>,
    /// Includes the elements of the base table's fixed sets and maps.
    elements: BTreeMap<String, Elements>,
    touched: PreviousState,
}

impl PolicyTable {
    pub(super) fn set_chain(&mut self, name: &str, rules: Vec<String>) {
        let before = self.chains.insert(name.to_owned(), rules);
        self.touched.chains.entry(name.to_owned()).or_insert(before);
    }

    pub(super) fn drop_chain(&mut self, name: &str) {
        if let Some(before) = self.chains.remove(name) {
            self.touched.chains.entry(name.to_owned()).or_insert(Some(before));
        }
    }

    pub(super) fn add_set(&mut self, name: &str, elements_type: &'static str) {
        if self.sets.insert(name.to_owned(), elements_type).is_none() {
            self.touched.sets.entry(name.to_owned()).or_insert(false);
        }
    }

    /// Drops the sets whose names start with `prefix`.
    pub(super) fn drop_sets(&mut self, prefix: &str) {
        let named = self.sets.range(prefix.to_owned()..).map(|(name, _)| name);
        let removed: Vec<String> = named.take_while(|name| name.starts_with(prefix)).cloned().collect();
        for name in removed {
            self.sets.remove(&name);
            self.elements.remove(&name);
            self.touched.elements.remove(&name);
            self.touched.sets.entry(name).or_insert(true);
        }
    }

    pub(super) fn insert_element(&mut self, set_name: &str, key: String, value: String) {
        let elements = self.elements.entry(set_name.to_owned()).or_default();
        let before = elements.insert(key.clone(), value);
        self.touched.elements.entry(set_name.to_owned()).or_default().entry(key).or_insert(before);
    }

    pub(super) fn remove_element(&mut self, set_name: &str, key: &str) {
        let Some(before) = self.elements.get_mut(set_name).and_then(|elements| elements.remove(key)) else { return };
        let touched = self.touched.elements.entry(set_name.to_owned()).or_default();
        touched.entry(key.to_owned()).or_insert(Some(before));
    }

    /// Returns the script that atomically updates the loaded table; empty if nothing has changed.
    pub(super) fn take_changes(&mut self) -> String {
        let touched = std::mem::take(&mut self.touched);
        let mut script = Script::default();
        self.write_new(&touched, &mut script);
        self.write_elements(&touched, &mut script);
        self.write_rules(&touched, &mut script);
        self.write_deletions(&touched, &mut script);
        script.0
    }

    /// Returns the script that fills a table containing only the fixed parts.
    pub(super) fn fill(&mut self) -> String {
        let fresh = |elements: &Elements| elements.keys().map(|key| (key.clone(), None)).collect();
        self.touched = PreviousState {
            chains: self.chains.keys().map(|name| (name.clone(), None)).collect(),
            sets: self.sets.keys().map(|name| (name.clone(), false)).collect(),
            elements: self.elements.iter().map(|(name, elements)| (name.clone(), fresh(elements))).collect(),
        };
        self.take_changes()
    }

    fn write_new(&self, touched: &PreviousState, script: &mut Script) {
        for (name, _) in touched.sets.iter().filter(|(_, existed)| !**existed) {
            if let Some(elements_type) = self.sets.get(name) {
                script.line(format_args!("add set ip {TABLE} {name} {{ type {elements_type}; }}"));
            }
        }
        for (name, _) in touched.chains.iter().filter(|(name, before)| before.is_none() && self.has_chain(name)) {
            script.line(format_args!("add chain ip {TABLE} {name}"));
        }
    }

    fn write_elements(&self, touched: &PreviousState, script: &mut Script) {
        let none = Elements::new();
        for (set_name, touched) in &touched.elements {
            let elements = self.elements.get(set_name).unwrap_or(&none);
            let changed = || touched.iter().filter(|(key, before)| elements.get(*key) != before.as_ref());
            let removed = changed().filter(|(_, before)| before.is_some()).map(|(key, _)| key.clone()).collect();
            let new = changed().filter_map(|(key, _)| Some(entry(key, elements.get(key)?)));
            script.elements("delete", set_name, removed);
            script.elements("add", set_name, new.collect());
        }
    }

    fn write_rules(&self, touched: &PreviousState, script: &mut Script) {
        for (name, before) in &touched.chains {
            let Some(rules) = self.chains.get(name).filter(|rules| before.as_ref() != Some(*rules)) else { continue };
            if before.is_some() {
                script.line(format_args!("flush chain ip {TABLE} {name}"));
            }
            for rule in rules {
                script.line(format_args!("add rule ip {TABLE} {name} {rule}"));
            }
        }
    }

    /// Chains refer to each other, so all are flushed before any is deleted.
    fn write_deletions(&self, touched: &PreviousState, script: &mut Script) {
        let removed = touched.chains.iter().filter(|(name, before)| before.is_some() && !self.has_chain(name));
        let removed: Vec<&String> = removed.map(|(name, _)| name).collect();
        for verb in ["flush", "delete"] {
            removed.iter().for_each(|name| script.line(format_args!("{verb} chain ip {TABLE} {name}")));
        }
        for (name, _) in touched.sets.iter().filter(|(name, existed)| **existed && !self.sets.contains_key(*name)) {
            script.line(format_args!("delete set ip {TABLE} {name}"));
        }
    }

    fn has_chain(&self, name: &str) -> bool {
        self.chains.contains_key(name)
    }
}

/// Formats an element in nft syntax.
fn entry(key: &str, value: &str) -> String {
    if value.is_empty() { key.to_owned() } else { format!("{key} : {value}") }
}

#[derive(Default)]
struct Script(String);

impl Script {
    fn line(&mut self, text: std::fmt::Arguments<'_>) {
        self.0.write_fmt(text).expect("writing to a String cannot fail");
        self.0.push('\n');
    }

    fn elements(&mut self, verb: &str, set_name: &str, entries: Vec<String>) {
        if !entries.is_empty() {
            self.line(format_args!("{verb} element ip {TABLE} {set_name} {{ {} }}", entries.join(", ")));
        }
    }
}
