//! Field selectors: `status.phase=Running,spec.nodeName!=n1`.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::Value;
use xebec_model::status::Status;

use crate::kind::Kind;

#[derive(Clone, Debug, PartialEq, Eq)]
struct Term {
    field: String,
    equal: bool,
    value: String,
}

/// A field selector. The empty selector matches every object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FieldSelector {
    terms: Vec<Term>,
}

impl FieldSelector {
    /// Parses a selector. A `\` escapes a following `,`, `=` or `\`.
    pub fn parse(text: &str) -> Result<Self, Status> {
        let terms: Result<Vec<Term>, Status> = split(text).filter(|part| !part.is_empty()).map(parse_term).collect();
        Ok(Self { terms: terms? })
    }

    /// Returns a selector for `field=value`.
    pub fn equal(field: &str, value: &str) -> Self {
        Self { terms: vec![Term { field: field.to_owned(), equal: true, value: value.to_owned() }] }
    }

    /// Whether the selector matches every object.
    pub fn is_empty(&self) -> bool {
        self.terms.is_empty()
    }

    /// Returns only the terms on metadata fields.
    #[must_use]
    pub fn metadata_terms(&self) -> Self {
        let terms = self.terms.iter().filter(|term| term.field.starts_with("metadata."));
        Self { terms: terms.cloned().collect() }
    }

    /// Rejects fields that are not selectable for the kind.
    pub fn check(&self, kind: &Kind) -> Result<(), Status> {
        let offered = kind.selectable_fields(&Value::Null);
        match self.terms.iter().find(|term| !offered.contains_key(term.field.as_str())) {
            Some(term) => Err(Status::bad_request(format!("field label not supported: {}", term.field))),
            None => Ok(()),
        }
    }

    /// Whether an object with these fields matches. A missing field counts as empty.
    pub fn matches(&self, fields: &BTreeMap<&'static str, String>) -> bool {
        self.matches_known(|field| Some(fields.get(field).map_or("", String::as_str))) == Some(true)
    }

    /// Like [`Self::matches`], with the fields that `lookup` knows. Returns `None` if another field is needed.
    pub fn matches_known<'a>(&self, lookup: impl Fn(&str) -> Option<&'a str>) -> Option<bool> {
        let mut is_decided = true;
        for term in &self.terms {
            match lookup(&term.field) {
                Some(found) if (found == term.value) != term.equal => return Some(false),
                Some(_) => {}
                None => is_decided = false,
            }
        }
        is_decided.then_some(true)
    }

    /// Returns the value that the selector requires `field` to equal, if any.
    pub fn required(&self, field: &str) -> Option<&str> {
        self.terms.iter().find(|term| term.equal && term.field == field).map(|term| term.value.as_str())
    }
}

/// Splits at unescaped commas.
fn split(text: &str) -> impl Iterator<Item = &str> {
    let mut escaped = false;
    text.split(move |c: char| {
        let is_separator = c == ',' && !escaped;
        escaped = c == '\\' && !escaped;
        is_separator
    })
}

fn parse_term(text: &str) -> Result<Term, Status> {
    let bad = || Status::bad_request(format!("invalid field selector: '{text}': can't understand it"));
    let at = text.find(['=', '!']).ok_or_else(bad)?;
    let (field, rest) = text.split_at(at);
    let (equal, value) = if let Some(value) = rest.strip_prefix("!=") {
        (false, value)
    } else if let Some(value) = rest.strip_prefix("==").or_else(|| rest.strip_prefix('=')) {
        (true, value)
    } else {
        return Err(bad());
    };
    Ok(Term { field: field.trim().to_owned(), equal, value: unescape(value).ok_or_else(bad)? })
}

fn unescape(text: &str) -> Option<String> {
    let mut out = String::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' => out.push(chars.next().filter(|next| matches!(next, '\\' | ',' | '='))?),
            '=' => return None,
            _ => out.push(c),
        }
    }
    Some(out)
}

fn escape(text: &str) -> String {
    text.replace('\\', "\\\\").replace(',', "\\,").replace('=', "\\=")
}

impl fmt::Display for FieldSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, term) in self.terms.iter().enumerate() {
            let comma = if i == 0 { "" } else { "," };
            let operator = if term.equal { "=" } else { "!=" };
            write!(f, "{comma}{}{operator}{}", term.field, escape(&term.value))?;
        }
        Ok(())
    }
}
