//! The paths of one host, and the rules that stand at each.
//!
//! An exact path is the first to be looked for, then the longest prefix. Patterns stand among the prefixes by the length of their text, as in
//! ingress-nginx. A rule of an Ingress fits every request for its path; one of a route may want more, and then the next one is looked at.

use std::collections::BTreeMap;

use regex::bytes::{Regex, RegexBuilder};

/// Of one pattern when it is compiled. Those of people take a few hundred bytes.
const LARGEST_PATTERN: usize = 256 * 1024;
/// What makes a text a pattern, beside the dot, which file names have.
const SIGNS: [char; 13] = ['(', ')', '[', ']', '{', '}', '|', '*', '+', '?', '^', '$', '\\'];

/// Rules by path. At one path, the first comes first.
#[derive(Debug)]
pub(super) struct Paths<R> {
    exact: BTreeMap<Vec<u8>, Vec<R>>,
    /// Without the slash at their end.
    prefixes: BTreeMap<Vec<u8>, Vec<R>>,
    /// The most slashes that a prefix has: longer paths are not looked up to their end.
    deepest: usize,
    /// The longest first.
    patterns: Vec<Pattern<R>>,
}

#[derive(Debug)]
struct Pattern<R> {
    text: String,
    regex: Regex,
    rules: Vec<R>,
}

/// What a rule says of paths.
#[derive(Debug)]
pub(super) enum PathRule {
    /// This one.
    Exact(String),
    /// All below it.
    Prefix(String),
    /// All that match; the text says how long it is.
    Pattern(String, Regex),
}

/// How a path fits its rule.
#[derive(Clone, Copy, Debug)]
pub(super) enum Matched<'a> {
    Exact,
    /// By so many of its first bytes.
    Prefix(usize),
    Pattern(&'a Regex),
}

impl PathRule {
    /// Stands in for a pattern that cannot be compiled: it has the same precedence, and matches at least what that would.
    pub(super) fn covering(text: &str) -> Self {
        match case_insensitive(&regex::escape(literal_prefix(text))) {
            Ok(regex) => PathRule::Pattern(text.to_owned(), regex),
            Err(_) => PathRule::Prefix("/".to_owned()),
        }
    }
}

/// Compiles a pattern of an Ingress, which matches the start of a path.
pub(super) fn case_insensitive(source: &str) -> Result<Regex, regex::Error> {
    // Bytes of a path need not be UTF-8, and ingress-nginx does not care for upper and lower case.
    let mut builder = RegexBuilder::new(&format!("^(?:{source})"));
    builder.unicode(false).case_insensitive(true).size_limit(LARGEST_PATTERN).build()
}

/// The text by which a plain path is ordered among patterns. ingress-nginx adds a slash to prefixes too.
pub(super) fn literal_rank(text: &str) -> String {
    format!("{}/", text.strip_suffix('/').unwrap_or(text))
}

/// What every match of a pattern starts with.
fn literal_prefix(pattern: &str) -> &str {
    if has_top_level_alternative(pattern) {
        return "";
    }
    let pattern = pattern.strip_prefix('^').unwrap_or(pattern);
    let end = pattern.find(|next: char| SIGNS.contains(&next) || next == '.' || !next.is_ascii());
    let (prefix, rest) = pattern.split_at(end.unwrap_or(pattern.len()));
    // A quantifier makes the character before it optional.
    if rest.starts_with(['*', '?', '{']) { &prefix[..prefix.len().saturating_sub(1)] } else { prefix }
}

fn has_top_level_alternative(pattern: &str) -> bool {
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

/// Whether a text is more than a path, where it may be.
pub(super) fn is_pattern(text: &str) -> bool {
    text.contains(SIGNS)
}

impl<R> Default for Paths<R> {
    fn default() -> Self {
        Paths { exact: BTreeMap::new(), prefixes: BTreeMap::new(), deepest: 0, patterns: Vec::new() }
    }
}

impl<R> Paths<R> {
    /// The rules that stand at a path.
    pub(super) fn at(&mut self, rule: &PathRule) -> &mut Vec<R> {
        match rule {
            PathRule::Exact(text) => self.exact.entry(text.as_bytes().to_vec()).or_default(),
            PathRule::Prefix(text) => {
                let text = text.strip_suffix('/').unwrap_or(text);
                self.deepest = self.deepest.max(text.matches('/').count());
                self.prefixes.entry(text.as_bytes().to_vec()).or_default()
            }
            PathRule::Pattern(text, regex) => {
                let present = self.patterns.iter().position(|pattern| pattern.text == *text);
                let place = present.unwrap_or_else(|| {
                    let place = self.patterns.partition_point(|pattern| pattern.text.len() >= text.len());
                    let (text, regex) = (text.clone(), regex.clone());
                    self.patterns.insert(place, Pattern { text, regex, rules: Vec::new() });
                    place
                });
                &mut self.patterns[place].rules
            }
        }
    }

    /// The rules that stand at the path, prefix or pattern with this text, if there are any.
    pub(super) fn present(&mut self, text: &str, is_exact: bool) -> Option<&mut Vec<R>> {
        if is_exact {
            return self.exact.get_mut(text.as_bytes());
        }
        let rank = if is_pattern(text) { text.to_owned() } else { literal_rank(text) };
        let pattern = self.patterns.iter_mut().find(|pattern| pattern.text == rank);
        let prefix = text.strip_suffix('/').unwrap_or(text);
        pattern.map(|pattern| &mut pattern.rules).or_else(|| self.prefixes.get_mut(prefix.as_bytes()))
    }

    /// Orders patterns as ingress-nginx does. There a general pattern such as `/(.*)` hides a plain path with a shorter text; here a
    /// guarded path is moved ahead of it. Returns the other paths that are hidden, each with its rule and the rule that hides it.
    pub(super) fn order_patterns(&mut self, has_guard_beyond: impl Fn(&R, &R) -> bool) -> Vec<(String, R, R)>
    where
        R: Clone,
    {
        self.patterns.sort_by(|one, other| (other.text.len(), &other.text).cmp(&(one.text.len(), &one.text)));
        let mut hidden = Vec::new();
        for index in 0..self.patterns.len() {
            let path = &self.patterns[index];
            let Some(place) = self.patterns[..index].iter().position(|other| other.hides(&path.text)) else { continue };
            let (Some(rule), Some(by)) = (path.rules.first(), self.patterns[place].rules.first()) else { continue };
            if has_guard_beyond(rule, by) {
                self.patterns[place..=index].rotate_right(1);
            } else {
                hidden.push((path.text.clone(), rule.clone(), by.clone()));
            }
        }
        hidden
    }

    /// The first rule for this path that fits otherwise too.
    pub(super) fn find(&self, path: &[u8], fits: impl Fn(&R) -> bool) -> Option<(&R, Matched<'_>)> {
        if let Some(rule) = self.exact.get(path).and_then(|rules| first(rules, &fits)) {
            return Some((rule, Matched::Exact));
        }
        let mut patterns = self.patterns.iter().peekable();
        // What is left of the patterns after the last prefix comes last.
        self.prefixes(path).chain([(0, &[][..])]).find_map(|(length, rules)| {
            let longer = std::iter::from_fn(|| patterns.next_if(|pattern| pattern.text.len() > length));
            let mut matching = longer.filter(|pattern| pattern.regex.is_match(path));
            let found =
                matching.find_map(|pattern| Some((first(&pattern.rules, &fits)?, Matched::Pattern(&pattern.regex))));
            found.or_else(|| Some((first(rules, &fits)?, Matched::Prefix(length))))
        })
    }

    /// The prefixes of whole parts that a path has, the longest first, with their length.
    fn prefixes<'a, 'p>(&'a self, path: &'p [u8]) -> impl Iterator<Item = (usize, &'a [R])> {
        let slashes = path.iter().enumerate().filter(|(_, byte)| **byte == b'/');
        let end = slashes.map(|(at, _)| at).nth(self.deepest).unwrap_or(path.len());
        let shorter = |part: &&'p [u8]| Some(&part[..part.iter().rposition(|byte| *byte == b'/')?]);
        let parts = std::iter::successors(Some(&path[..end]), shorter);
        parts.filter_map(move |part| Some((part.len(), self.prefixes.get(part)?.as_slice())))
    }
}

impl<R> Pattern<R> {
    /// Whether it is less specific than a plain path, and matches what is below that.
    fn hides(&self, path: &str) -> bool {
        let is_more_general = || literal_prefix(&self.text).len() + 1 < path.len();
        is_pattern(&self.text) && !is_pattern(path) && is_more_general() && self.regex.is_match(path.as_bytes())
    }
}

fn first<'a, R>(rules: &'a [R], fits: &impl Fn(&R) -> bool) -> Option<&'a R> {
    rules.iter().find(|rule| fits(rule))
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
