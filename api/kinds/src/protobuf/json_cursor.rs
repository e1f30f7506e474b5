//! A cursor over the compact JSON of a stored object.
//!
//! serde_json cannot return the bytes of a nested value, which protobuf embeds unchanged, without a feature that gives
//! one object key a special meaning in every document. All methods return `None` for unexpected input.

use std::borrow::Cow;

pub(super) struct JsonCursor<'a> {
    rest: &'a [u8],
}

impl<'a> JsonCursor<'a> {
    pub(super) fn new(json: &'a [u8]) -> Self {
        Self { rest: json }
    }

    pub(super) fn peek(&self) -> Option<u8> {
        self.rest.first().copied()
    }

    /// Consumes `token` if it comes next.
    pub(super) fn accept(&mut self, token: &[u8]) -> bool {
        self.rest.strip_prefix(token).map(|rest| self.rest = rest).is_some()
    }

    fn accept_byte(&mut self, byte: u8) -> bool {
        self.peek() == Some(byte) && self.take(1).is_some()
    }

    /// Reads an object. `member` gets each key and must consume its value.
    pub(super) fn members(&mut self, mut member: impl FnMut(&mut Self, &str) -> Option<()>) -> Option<()> {
        self.sequence(b'{', b'}', |json| {
            let key = json.string()?;
            json.accept_byte(b':').then_some(())?;
            member(json, &key)
        })
    }

    /// Reads an array. `item` must consume one value.
    pub(super) fn items(&mut self, item: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        self.sequence(b'[', b']', item)
    }

    fn sequence(&mut self, open: u8, close: u8, mut element: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        self.accept_byte(open).then_some(())?;
        if self.accept_byte(close) {
            return Some(());
        }
        loop {
            element(self)?;
            if !self.accept_byte(b',') {
                return self.accept_byte(close).then_some(());
            }
        }
    }

    pub(super) fn string(&mut self) -> Option<Cow<'a, str>> {
        (self.peek()? == b'"').then_some(())?;
        let quoted = self.take(string_end(self.rest, 0)? + 1)?;
        if quoted.contains(&b'\\') {
            return serde_json::from_slice(quoted).ok().map(Cow::Owned);
        }
        std::str::from_utf8(&quoted[1..quoted.len() - 1]).ok().map(Cow::Borrowed)
    }

    /// Reads a number or a boolean.
    pub(super) fn parse<T: std::str::FromStr>(&mut self) -> Option<T> {
        std::str::from_utf8(self.raw()?).ok()?.parse().ok()
    }

    /// Returns the bytes of the next value, which must be inside an object or an array.
    pub(super) fn raw(&mut self) -> Option<&'a [u8]> {
        let mut depth = 0_usize;
        let mut at = 0;
        loop {
            match self.rest.get(at)? {
                b',' | b'}' | b']' if depth == 0 => return self.take(at),
                b'"' => at = string_end(self.rest, at)?,
                b'{' | b'[' => depth += 1,
                b'}' | b']' => depth -= 1,
                _ => {}
            }
            at += 1;
        }
    }

    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.rest.split_at_checked(length)?;
        self.rest = rest;
        Some(taken)
    }
}

/// Returns the index of the quote that closes the string opened at `start`.
fn string_end(json: &[u8], start: usize) -> Option<usize> {
    let mut at = start + 1;
    loop {
        match json.get(at)? {
            b'\\' => at += 2,
            b'"' => return Some(at),
            _ => at += 1,
        }
    }
}
