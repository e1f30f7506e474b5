//! Rewrite rules, which replace the names that they match.
//!
//! As in CoreDNS, rules match names with their trailing dot. Suffixes and prefixes also end with a dot, so a prefix
//! matches whole labels.

use regex::{Captures, Regex};
use serde::{Deserialize, Serialize};

use super::normalize_name;

/// One `rewrite name` rule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Rewrite {
    /// The rule applies to names in this zone, unless a longer zone has its own server block.
    pub(super) zone: String,
    pattern: Pattern,
    to: String,
    /// Whether later rules are applied to the result.
    pub(super) continues: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum Pattern {
    Exact(String),
    Prefix(String),
    Suffix(String),
    Substring(String),
    Regex(Expression),
}

/// A regular expression, serialized as its source text.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
struct Expression(Regex);

impl PartialEq for Expression {
    fn eq(&self, other: &Expression) -> bool {
        self.0.as_str() == other.0.as_str()
    }
}

impl Eq for Expression {}

impl TryFrom<String> for Expression {
    type Error = regex::Error;

    fn try_from(text: String) -> Result<Expression, regex::Error> {
        Regex::new(&text).map(Expression)
    }
}

impl From<Expression> for String {
    fn from(expression: Expression) -> String {
        expression.0.as_str().to_owned()
    }
}

impl Rewrite {
    /// Parses a rule. Returns `None` for an unknown match type or an invalid pattern.
    pub(super) fn read(zone: &str, kind: &str, (from, to): (&str, &str), continues: bool) -> Option<Rewrite> {
        let pattern = match kind {
            "exact" => Pattern::Exact(fully_qualified(from)),
            "prefix" => Pattern::Prefix(fully_qualified(from)),
            "suffix" => Pattern::Suffix(fully_qualified(from)),
            "substring" => Pattern::Substring(fully_qualified(from)),
            "regex" => Pattern::Regex(from.to_owned().try_into().ok()?),
            _ => return None,
        };
        Some(Rewrite { zone: zone.to_owned(), pattern, to: fully_qualified(to), continues })
    }

    /// Returns the rewritten name, or `None` if the rule does not match.
    pub(super) fn apply(&self, name: &str) -> Option<String> {
        let (name, to) = (format!("{name}."), self.to.as_str());
        let new = match &self.pattern {
            Pattern::Exact(from) => (name == *from).then(|| to.to_owned()),
            Pattern::Prefix(from) => name.strip_prefix(from.as_str()).map(|rest| format!("{to}{rest}")),
            Pattern::Suffix(from) => name.strip_suffix(from.as_str()).map(|rest| format!("{rest}{to}")),
            Pattern::Substring(from) => name.contains(from.as_str()).then(|| name.replace(from.as_str(), to)),
            Pattern::Regex(from) => from.0.captures(&name).map(|groups| expand_captures(to, &groups)),
        };
        new.as_deref().map(normalize_name)
    }
}

/// Substitutes capture groups for `{0}`, `{1}` and so on.
fn expand_captures(to: &str, groups: &Captures<'_>) -> String {
    let found = groups.iter().map(|group| group.map_or("", |group| group.as_str())).enumerate();
    found.fold(to.to_owned(), |text, (index, found)| text.replace(&format!("{{{index}}}"), found))
}

/// Returns the name with a trailing dot.
fn fully_qualified(name: &str) -> String {
    format!("{}.", normalize_name(name))
}
