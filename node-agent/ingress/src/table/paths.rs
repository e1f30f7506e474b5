//! Path matching for one host.
//!
//! Exact paths are tried first, then prefixes from longest to shortest. Patterns are ordered among the prefixes by the
//! length of their text, as in ingress-nginx. An Ingress rule matches every request for its path; a Gateway API rule
//! may have further conditions, and if they fail the next rule is tried.

use std::collections::{BTreeMap, BTreeSet};

use regex::bytes::{Regex, RegexBuilder};

/// Maximum size of a compiled pattern, in bytes. Typical patterns need a few hundred.
const MAX_PATTERN_SIZE: usize = 256 * 1024;
/// Characters that mark a path as a regular expression. The dot is excluded because file names contain it.
const METACHARACTERS: [char; 13] = ['(', ')', '[', ']', '{', '}', '|', '*', '+', '?', '^', '$', '\\'];

/// Rules by path. Rules for the same path are in order of precedence.
#[derive(Debug)]
pub(super) struct Paths<R> {
    exact: BTreeMap<Vec<u8>, Vec<R>>,
    /// Keyed without a trailing slash.
    prefixes: BTreeMap<Vec<u8>, Vec<R>>,
    /// The largest number of slashes in any prefix. Lookups ignore path segments beyond it.
    max_depth: usize,
    /// The lengths of the keys in `prefixes`.
    prefix_lengths: BTreeSet<usize>,
    /// Longest first.
    patterns: Vec<Pattern<R>>,
}

#[derive(Debug)]
struct Pattern<R> {
    text: String,
    regex: Regex,
    rules: Vec<R>,
}

/// How a rule matches paths.
#[derive(Debug)]
pub(super) enum PathRule {
    /// Exactly this path.
    Exact(String),
    /// This path and everything below it.
    Prefix(String),
    /// Paths that match the regular expression. The length of the text determines precedence.
    Pattern(String, Regex),
}

/// How a path matched its rule.
#[derive(Clone, Copy, Debug)]
pub(super) enum Matched {
    Exact,
    /// The length of the matched prefix in bytes.
    Prefix(usize),
    Pattern,
}

impl PathRule {
    /// Returns a substitute for a pattern that does not compile. It has the same precedence and matches at least what
    /// the pattern would.
    pub(super) fn covering(text: &str) -> Self {
        match case_insensitive(&regex::escape(literal_prefix(text))) {
            Ok(regex) => PathRule::Pattern(text.to_owned(), regex),
            Err(_) => PathRule::Prefix("/".to_owned()),
        }
    }
}

/// Compiles a pattern of an Ingress, which matches the start of a path.
pub(super) fn case_insensitive(source: &str) -> Result<Regex, regex::Error> {
    unanchored(&format!("^(?:{source})"))
}

pub(super) fn unanchored(source: &str) -> Result<Regex, regex::Error> {
    // Paths need not be UTF-8, and ingress-nginx matches case-insensitively.
    let mut builder = RegexBuilder::new(source);
    builder.unicode(false).case_insensitive(true).size_limit(MAX_PATTERN_SIZE).build()
}

/// Returns the text by which a literal path is ordered among patterns. ingress-nginx also appends a slash to prefixes.
pub(super) fn literal_rank(text: &str) -> String {
    format!("{}/", text.strip_suffix('/').unwrap_or(text))
}

/// Returns the literal prefix that every match of the pattern starts with.
fn literal_prefix(pattern: &str) -> &str {
    if has_top_level_alternative(pattern) {
        return "";
    }
    let pattern = pattern.strip_prefix('^').unwrap_or(pattern);
    let end = pattern.find(|next: char| METACHARACTERS.contains(&next) || next == '.' || !next.is_ascii());
    let (prefix, rest) = pattern.split_at(end.unwrap_or(pattern.len()));
    // A quantifier makes the character before it optional.
    if rest.starts_with(['*', '?', '{']) { &prefix[..prefix.len().saturating_sub(1)] } else { prefix }
}

pub(super) fn has_top_level_alternative(pattern: &str) -> bool {
    let (mut depth, mut is_in_class, mut characters) = (0_usize, false, pattern.chars());
    while let Some(next) = characters.next() {
        match next {
            '\\' => _ = characters.next(),
            '[' | ']' => is_in_class = next == '[',
            _ if is_in_class => {}
            '(' => depth += 1,
            ')' => depth = depth.saturating_sub(1),
            '|' if depth == 0 => return true,
            _ => {}
        }
    }
    false
}

/// Whether the text contains regular expression syntax.
pub(super) fn is_pattern(text: &str) -> bool {
    text.contains(METACHARACTERS)
}

impl<R> Default for Paths<R> {
    fn default() -> Self {
        Paths {
            exact: BTreeMap::new(),
            prefixes: BTreeMap::new(),
            max_depth: 0,
            prefix_lengths: BTreeSet::new(),
            patterns: Vec::new(),
        }
    }
}

impl<R> Paths<R> {
    /// Returns the rules for a path, creating an empty list if needed.
    pub(super) fn rules_mut(&mut self, rule: &PathRule) -> &mut Vec<R> {
        match rule {
            PathRule::Exact(text) => self.exact.entry(text.as_bytes().to_vec()).or_default(),
            PathRule::Prefix(text) => {
                let text = text.strip_suffix('/').unwrap_or(text);
                self.max_depth = self.max_depth.max(text.matches('/').count());
                self.prefix_lengths.insert(text.len());
                self.prefixes.entry(text.as_bytes().to_vec()).or_default()
            }
            PathRule::Pattern(text, regex) => {
                let existing = self.patterns.iter().position(|pattern| pattern.text == *text);
                let position = existing.unwrap_or_else(|| {
                    let position = self.patterns.partition_point(|pattern| pattern.text.len() >= text.len());
                    let (text, regex) = (text.clone(), regex.clone());
                    self.patterns.insert(position, Pattern { text, regex, rules: Vec::new() });
                    position
                });
                &mut self.patterns[position].rules
            }
        }
    }

    /// Returns the existing rules for the exact path, prefix or pattern with this text.
    pub(super) fn get_mut(&mut self, text: &str, is_exact: bool) -> Option<&mut Vec<R>> {
        if is_exact {
            return self.exact.get_mut(text.as_bytes());
        }
        let rank = if is_pattern(text) { text.to_owned() } else { literal_rank(text) };
        let pattern = self.patterns.iter_mut().find(|pattern| pattern.text == rank);
        let prefix = text.strip_suffix('/').unwrap_or(text);
        pattern.map(|pattern| &mut pattern.rules).or_else(|| self.prefixes.get_mut(prefix.as_bytes()))
    }

    /// Orders patterns as ingress-nginx does. There, a general pattern such as `/(.*)` shadows a literal path with a
    /// shorter text; here, an access-restricted path is moved ahead of it. Returns the remaining shadowed paths, each
    /// with its rule and the rule that shadows it.
    pub(super) fn order_patterns(&mut self, is_more_restricted: impl Fn(&R, &R) -> bool) -> Vec<(String, R, R)>
    where
        R: Clone,
    {
        self.patterns.sort_by(|left, right| (right.text.len(), &right.text).cmp(&(left.text.len(), &left.text)));
        let mut shadowed = Vec::new();
        for index in 0..self.patterns.len() {
            let path = &self.patterns[index];
            let Some(position) = self.patterns[..index].iter().position(|earlier| earlier.shadows(&path.text)) else {
                continue;
            };
            let (Some(rule), Some(shadowing)) = (path.rules.first(), self.patterns[position].rules.first()) else {
                continue;
            };
            if is_more_restricted(rule, shadowing) {
                self.patterns[position..=index].rotate_right(1);
            } else {
                shadowed.push((path.text.clone(), rule.clone(), shadowing.clone()));
            }
        }
        shadowed
    }

    pub(super) fn rules(&self) -> impl Iterator<Item = &R> {
        self.exact
            .values()
            .chain(self.prefixes.values())
            .chain(self.patterns.iter().map(|pattern| &pattern.rules))
            .flatten()
    }

    /// Returns the first rule that matches the path and satisfies `predicate`.
    pub(super) fn find(&self, path: &[u8], predicate: impl Fn(&R) -> bool) -> Option<(&R, Matched)> {
        if let Some(rule) = self.exact.get(path).and_then(|rules| first(rules, &predicate)) {
            return Some((rule, Matched::Exact));
        }
        let mut patterns = self.patterns.iter().peekable();
        // The empty entry at the end tries the patterns that remain after the last prefix.
        self.prefixes(path).chain([(0, &[][..])]).find_map(|(length, rules)| {
            let longer = std::iter::from_fn(|| patterns.next_if(|pattern| pattern.text.len() > length));
            let mut matching = longer.filter(|pattern| pattern.regex.is_match(path));
            let found = matching.find_map(|pattern| Some((first(&pattern.rules, &predicate)?, Matched::Pattern)));
            found.or_else(|| Some((first(rules, &predicate)?, Matched::Prefix(length))))
        })
    }

    /// Returns the rule of the longest prefix, longer than `length`, that the path starts with even if it ends within a
    /// segment.
    pub(super) fn find_string_prefix(
        &self,
        path: &[u8],
        length: usize,
        predicate: impl Fn(&R) -> bool,
    ) -> Option<(&R, Matched)> {
        let mut lengths = self.prefix_lengths.range(..path.len()).rev().take_while(|end| **end > length);
        lengths.find_map(|end| Some((first(self.prefixes.get(&path[..*end])?, &predicate)?, Matched::Prefix(*end))))
    }

    /// Returns the length and rules of each prefix that matches whole segments of the path, longest first.
    fn prefixes<'a, 'p>(&'a self, path: &'p [u8]) -> impl Iterator<Item = (usize, &'a [R])> {
        let slashes = path.iter().enumerate().filter(|(_, byte)| **byte == b'/');
        let end = slashes.map(|(index, _)| index).nth(self.max_depth).unwrap_or(path.len());
        let shorter = |part: &&'p [u8]| Some(&part[..part.iter().rposition(|byte| *byte == b'/')?]);
        let parts = std::iter::successors(Some(&path[..end]), shorter);
        parts.filter_map(move |part| Some((part.len(), self.prefixes.get(part)?.as_slice())))
    }
}

impl<R> Pattern<R> {
    /// Whether this pattern is less specific than a literal path and matches the paths below it.
    fn shadows(&self, path: &str) -> bool {
        let is_more_general = || literal_prefix(&self.text).len() + 1 < path.len();
        is_pattern(&self.text) && !is_pattern(path) && is_more_general() && self.regex.is_match(path.as_bytes())
    }
}

fn first<'a, R>(rules: &'a [R], predicate: &impl Fn(&R) -> bool) -> Option<&'a R> {
    rules.iter().find(|rule| predicate(rule))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_match_of_a_pattern_starts_with_its_literal_prefix() {
        for (pattern, expected) in [
            ("/staff/(?!ping).*", "/staff/"),
            ("^/staff/?(?!a|b)", "/staff"),
            ("/a.b(?=c)", "/a"),
            ("/a(?!x)|/b", ""),
            ("/a[(]|/b(?!x)", ""),
            ("/a\\(|/b(?!x)", ""),
            ("*", ""),
        ] {
            assert_eq!(literal_prefix(pattern), expected, "{pattern}");
        }
    }
}
