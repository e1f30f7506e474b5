//! The CRI container log format: `2026-01-02T03:04:05.000000006Z stdout F the line`. The tag is `P` for a partial line
//! that continues in the next record.

use jiff::Timestamp;

/// Maximum content length of one record, in bytes.
pub const MAX_RECORD_LENGTH: usize = 16 * 1024;

/// The output stream of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stream {
    Stdout,
    Stderr,
}

impl Stream {
    /// Returns the name used in records.
    pub fn as_str(self) -> &'static str {
        match self {
            Stream::Stdout => "stdout",
            Stream::Stderr => "stderr",
        }
    }
}

/// Appends one record to `out`.
pub fn write(out: &mut Vec<u8>, time: Timestamp, stream: Stream, is_full_line: bool, content: &[u8]) {
    let tag = if is_full_line { "F" } else { "P" };
    out.extend_from_slice(format!("{time:.9} {} {tag} ", stream.as_str()).as_bytes());
    out.extend_from_slice(content);
    out.push(b'\n');
}

/// A parsed log record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogRecord<'a> {
    /// The unparsed timestamp.
    pub time: &'a str,
    pub stream: Stream,
    /// Whether the record ends a line.
    pub whole: bool,
    /// The line or partial line, without the newline.
    pub content: &'a [u8],
}

impl LogRecord<'_> {
    /// Parses the timestamp.
    pub fn timestamp(&self) -> Option<Timestamp> {
        self.time.parse().ok()
    }
}

/// Parses a record from a line without its newline. Returns `None` if it is malformed.
pub fn parse(line: &[u8]) -> Option<LogRecord<'_>> {
    let mut parts = line.splitn(4, |byte| *byte == b' ');
    let time = std::str::from_utf8(parts.next()?).ok()?;
    let stream = match parts.next()? {
        b"stdout" => Stream::Stdout,
        b"stderr" => Stream::Stderr,
        _ => return None,
    };
    let is_full_line = parts.next()? == b"F";
    Some(LogRecord { time, stream, whole: is_full_line, content: parts.next()? })
}

/// Splits a byte stream into lines.
#[derive(Debug, Default)]
pub struct LineSplitter {
    pending: Vec<u8>,
}

impl LineSplitter {
    /// Consumes bytes and calls `emit` for each line, or each part of an overlong line. The flag is true if the line is
    /// complete.
    pub fn push(&mut self, mut bytes: &[u8], mut emit: impl FnMut(bool, &[u8])) {
        while let Some(end) = bytes.iter().position(|byte| *byte == b'\n') {
            self.append(&bytes[..end], &mut emit);
            emit(true, &self.pending);
            self.pending.clear();
            bytes = &bytes[end + 1..];
        }
        self.append(bytes, &mut emit);
    }

    /// Emits any remaining unterminated line.
    pub fn finish(&mut self, mut emit: impl FnMut(bool, &[u8])) {
        if !self.pending.is_empty() {
            emit(false, &self.pending);
            self.pending.clear();
        }
    }

    fn append(&mut self, mut bytes: &[u8], emit: &mut impl FnMut(bool, &[u8])) {
        while self.pending.len() + bytes.len() > MAX_RECORD_LENGTH {
            let (head, tail) = bytes.split_at(MAX_RECORD_LENGTH - self.pending.len());
            self.pending.extend_from_slice(head);
            emit(false, &self.pending);
            self.pending.clear();
            bytes = tail;
        }
        self.pending.extend_from_slice(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_round_trips() {
        let mut out = Vec::new();
        write(&mut out, Timestamp::new(1_700_000_000, 5).unwrap(), Stream::Stderr, true, b"a b  c");
        assert_eq!(out, b"2023-11-14T22:13:20.000000005Z stderr F a b  c\n");
        let record = parse(&out[..out.len() - 1]).unwrap();
        assert_eq!((record.stream, record.whole, record.content), (Stream::Stderr, true, &b"a b  c"[..]));
        assert_eq!(record.timestamp(), Some(Timestamp::new(1_700_000_000, 5).unwrap()));
    }

    #[test]
    fn long_lines_are_split_into_partial_records() {
        let (mut lines, mut seen) = (LineSplitter::default(), Vec::new());
        let long = [vec![b'x'; MAX_RECORD_LENGTH + 10], b"\nend".to_vec()].concat();
        for chunk in long.chunks(1000) {
            lines.push(chunk, |is_full_line, content| seen.push((is_full_line, content.len())));
        }
        lines.finish(|is_full_line, content| seen.push((is_full_line, content.len())));
        assert_eq!(seen, [(false, MAX_RECORD_LENGTH), (true, 10), (false, 3)]);
    }
}
