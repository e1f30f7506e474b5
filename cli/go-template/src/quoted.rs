//! Go-style string quoting, as by `%q`.

/// Returns the text in double quotes, with non-printable characters escaped.
pub fn quoted(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len() + 2);
    quoted.push('"');
    for ch in text.chars() {
        match escape(ch) {
            Some(escape) => quoted.push_str(&escape),
            None => quoted.push(ch),
        }
    }
    quoted.push('"');
    quoted
}

/// Returns the escape sequence for a character, or `None` if it needs none.
fn escape(ch: char) -> Option<String> {
    let escape = match ch {
        '"' | '\\' => format!("\\{ch}"),
        '\u{7}' => "\\a".to_owned(),
        '\u{8}' => "\\b".to_owned(),
        '\t' => "\\t".to_owned(),
        '\n' => "\\n".to_owned(),
        '\u{b}' => "\\v".to_owned(),
        '\u{c}' => "\\f".to_owned(),
        '\r' => "\\r".to_owned(),
        ch if is_printable(ch) => return None,
        ch => match u32::from(ch) {
            code @ 0..0x80 => format!("\\x{code:02x}"),
            code @ 0x80..0x1_0000 => format!("\\u{code:04x}"),
            code => format!("\\U{code:08x}"),
        },
    };
    Some(escape)
}

/// Whether a character is printable. `escape_debug` decides this, but also escapes a leading combining mark, hence the
/// `a` before it.
pub(crate) fn is_printable(ch: char) -> bool {
    match ch.is_ascii() {
        true => !ch.is_ascii_control(),
        false => String::from_iter(['a', ch]).escape_debug().count() == 2,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn characters_are_escaped_as_in_go() {
        for (text, expected) in [
            ("it's \"so\" \\", r#""it's \"so\" \\""#),
            ("\u{7}\u{8}\t\n\u{b}\u{c}\r", r#""\a\b\t\n\v\f\r""#),
            ("\0\u{1b}[1m\u{7f}", r#""\x00\x1b[1m\x7f""#),
            ("Größe 帆 ⛵ e\u{301}", "\"Größe 帆 ⛵ e\u{301}\""),
            ("\u{85}\u{a0}\u{200b}\u{3000}\u{feff}\u{e0001}", r#""\u0085\u00a0\u200b\u3000\ufeff\U000e0001""#),
        ] {
            assert_eq!(quoted(text), expected, "{text:?}");
        }
    }
}
