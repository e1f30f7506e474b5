//! Compiles regular expressions written for Go, as those in CRDs and CEL rules are.
//!
//! In Go, `\w`, `\d`, `\s` and `\b` are ASCII, a brace that starts no repetition is a literal, and character classes
//! neither nest nor have operators.

use regex::{Regex, RegexBuilder};

/// Maximum size of a compiled pattern, in bytes. `\pL{1,253}` needs 11 MiB.
const MAX_SIZE: usize = 16 << 20;

/// A compiled pattern and its original text.
#[derive(Clone, Debug)]
pub struct GoRegex {
    source: String,
    pub(crate) regex: Regex,
}

impl GoRegex {
    pub fn new(pattern: &str) -> Result<Self, regex::Error> {
        Self::with_size_limit(pattern, MAX_SIZE)
    }

    pub(crate) fn with_size_limit(pattern: &str, limit: usize) -> Result<Self, regex::Error> {
        // A single digit would be a backreference, which is an error.
        let has_octal = pattern
            .split('\\')
            .skip(1)
            .any(|after| matches!(after.as_bytes(), [b'0', ..] | [b'1'..=b'7', b'0'..=b'7', ..]));
        let build = |text: &str| RegexBuilder::new(text).octal(has_octal).size_limit(limit).build();
        // Stored patterns may use syntax that only Rust has. The error should also show the original.
        let regex = build(&translate(pattern)).or_else(|_| build(pattern))?;
        Ok(Self { source: pattern.to_owned(), regex })
    }

    pub fn is_match(&self, text: &str) -> bool {
        self.regex.is_match(text)
    }

    pub fn as_str(&self) -> &str {
        &self.source
    }
}

fn translate(pattern: &str) -> String {
    let mut out = String::new();
    let mut rest = pattern;
    while !rest.is_empty() {
        if let Some(quoted) = rest.strip_prefix(r"\Q") {
            let (literal, tail) = quoted.split_once(r"\E").unwrap_or((quoted, ""));
            out += &regex::escape(literal);
            rest = tail;
            continue;
        }
        match token(&mut rest) {
            "[" => class(&mut rest, &mut out),
            "{" if !is_repetition(rest) => out += r"\{",
            other => out += replacement(other),
        }
    }
    out
}

/// Removes and returns the next character or escape sequence.
fn token<'a>(rest: &mut &'a str) -> &'a str {
    let characters = |count: usize| rest.chars().take(count).map(char::len_utf8).sum();
    let length = match rest.as_bytes() {
        [b'\\', b'p' | b'P' | b'x' | b'u', b'{', ..] => rest.find('}').map_or(rest.len(), |end| end + 1),
        [b'\\', b'x', ..] => characters(4),
        [b'\\', b'p' | b'P', ..] => characters(3),
        [b'\\', ..] => characters(2),
        _ => characters(1),
    };
    let (token, tail) = rest.split_at(length);
    *rest = tail;
    token
}

fn replacement(token: &str) -> &str {
    match token {
        r"\d" => "[0-9]",
        r"\D" => "[^0-9]",
        r"\w" => "[[:word:]]",
        r"\W" => "[[:^word:]]",
        r"\s" => r"[\t\n\f\r\x20]",
        r"\S" => r"[^\t\n\f\r\x20]",
        r"\b" => r"(?-u:\b)",
        r"\B" => r"(?-u:\B)",
        r"\<" => "<",
        r"\>" => ">",
        other => other,
    }
}

/// Whether the text after a `{` is `n}`, `n,}` or `n,m}`.
fn is_repetition(rest: &str) -> bool {
    let is_digit = |letter: char| letter.is_ascii_digit();
    let after = rest.trim_start_matches(is_digit);
    rest.starts_with(is_digit) && after.strip_prefix(',').unwrap_or(after).trim_start_matches(is_digit).starts_with('}')
}

/// Translates the text after a `[`.
fn class(rest: &mut &str, out: &mut String) {
    out.push('[');
    if rest.starts_with('^') {
        *out += token(rest);
    }
    while !rest.is_empty() {
        let is_set = class_member(rest, out);
        if !is_set && rest.starts_with('-') && !rest.starts_with("-]") {
            *out += token(rest);
            class_member(rest, out);
        }
        if rest.starts_with(']') {
            *out += token(rest);
            return;
        }
    }
}

/// Translates one member of a class. Returns whether it is a set of characters, which cannot start a range.
fn class_member(rest: &mut &str, out: &mut String) -> bool {
    let after_name =
        rest.strip_prefix("[:").map(|name| name.trim_start_matches(|letter| matches!(letter, 'a'..='z' | '^')));
    if let Some(tail) = after_name.and_then(|tail| tail.strip_prefix(":]")) {
        *out += &rest[..rest.len() - tail.len()];
        *rest = tail;
        return true;
    }
    let member = token(rest);
    if matches!(member, "[" | "]" | "-" | "&" | "~") {
        out.push('\\');
    }
    *out += replacement(member);
    matches!(member.as_bytes(), [b'\\', letter, ..] if b"dDwWsSpP".contains(letter))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_as_in_go() {
        for (pattern, matching, other) in [
            (r"^[\w-.]{1,1000}$", "a-b.c", "ä"),
            (r"^{{.*}}$", "{{ a }}", "a"),
            (r"^a{,2}$", "a{,2}", "aa"),
            (r"^[[\]]+$", "[]", "a"),
            (r"^[]a&&b~~]+$", "]&~", "c"),
            (r"^[a-c-_+--]+$", "b-_,", "d"),
            (r"^\Qa.b\E\<\_\>$", "a.b<_>", "axb<_>"),
            (r"^[^[:digit:]\x41-\x43-]\040\b\d$", "a 1", "B 1"),
            (r"^\p{L}{1,253}$", "ä", "1"),
        ] {
            let regex = GoRegex::new(pattern).expect(pattern);
            assert!(regex.is_match(matching) && !regex.is_match(other), "{pattern}");
        }
        for pattern in ["(", "[a", "[a-", "[z-a]", "\\", r"\p{", r"\xä", "(?=a)", r"(a)\1"] {
            assert!(GoRegex::new(pattern).is_err(), "{pattern}");
        }
    }
}
