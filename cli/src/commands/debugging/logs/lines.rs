//! Splits chunks of a log into prefixed lines.

/// Buffers the current partial line.
pub(super) struct LineBuffer {
    prefix: String,
    partial: Vec<u8>,
}

/// A longer line is printed in pieces, to bound memory use.
const MAX_LINE_LENGTH: usize = 1024 * 1024;

impl LineBuffer {
    pub(super) fn new(prefix: String) -> LineBuffer {
        LineBuffer { prefix, partial: Vec::new() }
    }

    /// Appends `data` and returns the lines that it completes.
    pub(super) fn push(&mut self, data: &[u8]) -> Vec<u8> {
        let mut complete_lines = Vec::new();
        for piece in data.split_inclusive(|byte| *byte == b'\n') {
            self.partial.extend_from_slice(piece);
            if piece.ends_with(b"\n") || self.partial.len() > MAX_LINE_LENGTH {
                complete_lines.extend(self.take());
            }
        }
        complete_lines
    }

    /// Returns the final unterminated line, if any.
    pub(super) fn finish(mut self) -> Vec<u8> {
        if self.partial.is_empty() {
            return Vec::new();
        }
        self.partial.push(b'\n');
        self.take()
    }

    fn take(&mut self) -> Vec<u8> {
        let line = std::mem::take(&mut self.partial);
        [self.prefix.as_bytes(), &line].concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_lines_are_emitted() {
        let mut lines = LineBuffer::new("[a] ".to_owned());
        assert_eq!(lines.push(b"one\ntw"), b"[a] one\n");
        assert_eq!(lines.push(b""), b"");
        assert_eq!(lines.push(b"o\nthree"), b"[a] two\n");
        assert_eq!(lines.finish(), b"[a] three\n");
        assert_eq!(LineBuffer::new(String::new()).finish(), b"");
    }
}
