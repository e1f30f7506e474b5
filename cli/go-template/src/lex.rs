//! The lexer: splits a template into text and actions, and each action into tokens.

use serde_json::Value;

use crate::{ParseError, SyntaxError};

/// A part of a template: literal text or an action.
pub(crate) enum Piece<'a> {
    Text(&'a str),
    /// The action's starting line and its tokens.
    Action(usize, Vec<Token>),
}

/// A token of an action.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Token {
    pub(crate) word: TokenKind,
    /// Whether the token directly follows the previous value: `.a.b` is one value, `.a .b` are two.
    pub(crate) is_joined: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum TokenKind {
    /// `range`, `len`
    Name(String),
    /// `$`, `$name`
    Variable(String),
    /// `.name`
    Field(String),
    /// `.`
    Dot,
    Literal(Value),
    /// `(`, `)`, `|`, `,`, `:=`, `=`
    Punctuation(&'static str),
}

/// Longest first, so that `:=` is matched as a whole.
const PUNCTUATION: [&str; 6] = [":=", "=", "(", ")", "|", ","];
const SPACE: [char; 4] = [' ', '\t', '\r', '\n'];
const COMMENT: &str = "/*";

/// Lexes a whole template. Comments produce nothing, but their trim markers still apply.
pub(crate) fn pieces(text: &str) -> Result<Vec<Piece<'_>>, ParseError> {
    let mut pieces = Vec::new();
    let (mut rest, mut line, mut trims) = (text, 1, false);
    while let Some((before, after)) = rest.split_once("{{") {
        let after_trim_marker = after.strip_prefix('-').filter(|inner| inner.starts_with(SPACE));
        push(&mut pieces, before, trims, after_trim_marker.is_some());
        line += lines(before);
        let inner = after_trim_marker.unwrap_or(after);
        let failed = |problem| ParseError { line, problem };
        let (tokens, end) = if inner.trim_start_matches(SPACE).starts_with(COMMENT) {
            (None, comment(inner).map_err(failed)?)
        } else {
            tokens(inner).map(|(tokens, end)| (Some(tokens), end)).map_err(failed)?
        };
        pieces.extend(tokens.map(|tokens| Piece::Action(line, tokens)));
        line += lines(&inner[..end]);
        let closing = &inner[end..];
        trims = closing.starts_with('-');
        rest = &closing[if trims { 3 } else { 2 }..];
    }
    push(&mut pieces, rest, trims, false);
    Ok(pieces)
}

fn lines(text: &str) -> usize {
    text.matches('\n').count()
}

fn push<'a>(pieces: &mut Vec<Piece<'a>>, text: &'a str, trims_start: bool, trims_end: bool) {
    let text = if trims_start { text.trim_start_matches(SPACE) } else { text };
    let text = if trims_end { text.trim_end_matches(SPACE) } else { text };
    if !text.is_empty() {
        pieces.push(Piece::Text(text));
    }
}

/// Returns the offset of the closing delimiter after a comment.
fn comment(inner: &str) -> Result<usize, SyntaxError> {
    let end = inner.find("*/").ok_or(SyntaxError::Open("comment"))? + 2;
    let space = inner[end..].len() - inner[end..].trim_start_matches(SPACE).len();
    if is_end(&inner[end + space..], space > 0) { Ok(end + space) } else { Err(SyntaxError::Open("comment")) }
}

/// Whether `text` starts with `}}`, or with `-}}` after whitespace.
fn is_end(text: &str, after_space: bool) -> bool {
    text.starts_with("}}") || (after_space && text.starts_with("-}}"))
}

/// Returns an action's tokens and the offset of its closing delimiter.
fn tokens(inner: &str) -> Result<(Vec<Token>, usize), SyntaxError> {
    let mut tokens: Vec<Token> = Vec::new();
    let mut offset = 0;
    loop {
        let rest = inner[offset..].trim_start_matches(SPACE);
        let space = inner.len() - offset - rest.len();
        offset += space;
        if is_end(rest, space > 0) {
            return Ok((tokens, offset));
        }
        let (word, length) = word(rest)?;
        let ends_value = |last: &Token| !matches!(last.word, TokenKind::Punctuation(sign) if sign != ")");
        let is_joined = space == 0 && tokens.last().is_some_and(ends_value);
        tokens.push(Token { word, is_joined });
        offset += length;
    }
}

/// Lexes the first token of `text` and returns it with its length.
fn word(text: &str) -> Result<(TokenKind, usize), SyntaxError> {
    let first = text.chars().next().ok_or(SyntaxError::Open("action"))?;
    if let Some(sign) = PUNCTUATION.into_iter().find(|sign| text.starts_with(sign)) {
        return Ok((TokenKind::Punctuation(sign), sign.len()));
    }
    let name = |skipped: usize| {
        let rest = &text[skipped..];
        &rest[..rest.find(|ch: char| !ch.is_alphanumeric() && ch != '_').unwrap_or(rest.len())]
    };
    match first {
        '"' | '\'' => quoted(text, first),
        '`' => {
            let end = text[1..].find('`').ok_or(SyntaxError::Open("raw string"))?;
            Ok((TokenKind::Literal(Value::from(&text[1..=end])), end + 2))
        }
        '$' => Ok((TokenKind::Variable(format!("${}", name(1))), 1 + name(1).len())),
        '.' if name(1).is_empty() => Ok((TokenKind::Dot, 1)),
        '.' if !name(1).starts_with(|ch: char| ch.is_ascii_digit()) => {
            Ok((TokenKind::Field(name(1).to_owned()), 1 + name(1).len()))
        }
        '+' | '-' | '.' | '0'..='9' => number(text),
        _ if name(0).is_empty() => Err(SyntaxError::Unexpected(format!("{first:?}"))),
        _ => Ok((TokenKind::Name(name(0).to_owned()), name(0).len())),
    }
}

/// Lexes a double-quoted string, or a single-quoted character, whose value is its code point.
fn quoted(text: &str, quote: char) -> Result<(TokenKind, usize), SyntaxError> {
    let mut unescaped = String::new();
    let mut chars = text[1..].char_indices();
    while let Some((index, ch)) = chars.next() {
        match ch {
            ch if ch == quote => {
                let value = if quote == '"' { Value::from(unescaped) } else { Value::from(code(&unescaped)?) };
                return Ok((TokenKind::Literal(value), index + 2));
            }
            '\n' => break,
            '\\' => unescaped.push(escaped(&mut chars)?),
            ch => unescaped.push(ch),
        }
    }
    Err(SyntaxError::Open("quoted string"))
}

fn code(unescaped: &str) -> Result<u32, SyntaxError> {
    let mut chars = unescaped.chars();
    match (chars.next(), chars.next()) {
        (Some(ch), None) => Ok(u32::from(ch)),
        _ => Err(SyntaxError::Unexpected(format!("'{unescaped}'"))),
    }
}

/// Decodes the escape sequence after a backslash.
fn escaped(chars: &mut std::str::CharIndices<'_>) -> Result<char, SyntaxError> {
    let (_, ch) = chars.next().ok_or(SyntaxError::Open("quoted string"))?;
    let digits = match ch {
        'a' => return Ok('\u{7}'),
        'b' => return Ok('\u{8}'),
        'f' => return Ok('\u{c}'),
        'n' => return Ok('\n'),
        'r' => return Ok('\r'),
        't' => return Ok('\t'),
        'v' => return Ok('\u{b}'),
        '\\' | '"' | '\'' => return Ok(ch),
        'x' => 2,
        'u' => 4,
        'U' => 8,
        other => return Err(SyntaxError::Unexpected(format!("\\{other}"))),
    };
    let text: String = chars.by_ref().take(digits).map(|(_, digit)| digit).collect();
    let code = u32::from_str_radix(&text, 16).ok().filter(|code| text.len() == digits && (digits > 2 || *code < 0x80));
    code.and_then(char::from_u32).ok_or_else(|| SyntaxError::Unexpected(format!("\\{ch}{text}")))
}

fn number(text: &str) -> Result<(TokenKind, usize), SyntaxError> {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    let is_hex = digits.starts_with("0x") || digits.starts_with("0X");
    let (mut end, mut previous) = (text.len(), ' ');
    for (index, ch) in text.char_indices() {
        let follows_exponent = !is_hex && matches!(previous, 'e' | 'E');
        let is_sign = matches!(ch, '+' | '-') && (index == 0 || follows_exponent);
        if !(ch.is_ascii_alphanumeric() || matches!(ch, '.' | '_') || is_sign) {
            end = index;
            break;
        }
        previous = ch;
    }
    let literal = &text[..end];
    let value = value(&literal.replace('_', ""), is_hex).ok_or_else(|| SyntaxError::Number(literal.to_owned()))?;
    Ok((TokenKind::Literal(value), end))
}

fn value(digits: &str, is_hex: bool) -> Option<Value> {
    if !is_hex && digits.contains(['.', 'e', 'E']) {
        return digits.parse::<f64>().ok().filter(|number| number.is_finite()).map(Value::from);
    }
    let (sign, unsigned) = match digits.strip_prefix('-') {
        Some(unsigned) => ("-", unsigned),
        None => ("", digits.strip_prefix('+').unwrap_or(digits)),
    };
    let lower = unsigned.to_ascii_lowercase();
    let (radix, unsigned) = match lower.get(..2) {
        Some("0x") => (16, &lower[2..]),
        Some("0o") => (8, &lower[2..]),
        Some("0b") => (2, &lower[2..]),
        Some(_) if lower.starts_with('0') => (8, &lower[1..]),
        _ => (10, lower.as_str()),
    };
    let is_plain = unsigned.starts_with(|digit: char| digit.is_ascii_alphanumeric());
    is_plain.then(|| i64::from_str_radix(&format!("{sign}{unsigned}"), radix).ok())?.map(Value::from)
}
