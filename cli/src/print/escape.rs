//! Escapes untrusted text, so that it cannot control the user's terminal.

use std::borrow::Cow;

/// Escapes control characters in Rust syntax, except newlines.
pub(crate) fn escape(text: &str) -> Cow<'_, str> {
    escape_except(text, |letter| letter == '\n')
}

/// Like `escape`, but also escapes newlines, for a table cell.
pub(super) fn escape_cell(text: &str) -> Cow<'_, str> {
    escape_except(text, |_| false)
}

fn escape_except(text: &str, is_allowed: impl Fn(char) -> bool) -> Cow<'_, str> {
    let escaped = |letter: char| is_dangerous(letter) && !is_allowed(letter);
    if !text.contains(escaped) {
        return Cow::Borrowed(text);
    }
    let write = |letter: char| if escaped(letter) { letter.escape_default().to_string() } else { letter.to_string() };
    Cow::Owned(text.chars().map(write).collect())
}

/// Whether this is a control character or a bidirectional text control.
fn is_dangerous(letter: char) -> bool {
    letter.is_control() || matches!(letter, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(escape_cell("a\u{1b}[2Jb\n\u{202e}c"), "a\\u{1b}[2Jb\\n\\u{202e}c");
        assert_eq!(escape("two\nlines\t"), "two\nlines\\t");
        assert_eq!(escape("Größe ✓"), "Größe ✓");
    }
}
