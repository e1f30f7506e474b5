//! Limits a container's log to what a browser can show.

use std::time::{Duration, Instant};

use xebec_model::Status;

/// A faster log is ended, and the page skips ahead. Slowing it down instead would stall the shared API connection.
const MAX_BYTES_PER_SECOND: usize = 512 * 1024;
/// More than the 4,000 characters that the page shows.
const MAX_LINE_BYTES: usize = 16 * 1024;

pub(super) struct LogLimit {
    /// The earlier lines that are still to come. They arrive at once, however slowly they were written.
    backlog: usize,
    line_bytes: usize,
    second: Instant,
    bytes_in_second: usize,
}

impl LogLimit {
    pub(super) fn new(path: &str, now: Instant) -> LogLimit {
        let tail = path.split(['?', '&']).find_map(|parameter| parameter.strip_prefix("tailLines=")?.parse().ok());
        LogLimit { backlog: tail.unwrap_or(0), line_bytes: 0, second: now, bytes_in_second: 0 }
    }

    /// Appends the chunk to `output`, without the ends of long lines.
    pub(super) fn copy(&mut self, chunk: &[u8], output: &mut Vec<u8>, now: Instant) -> Result<(), Status> {
        if now.duration_since(self.second) >= Duration::from_secs(1) {
            self.second = now;
            self.bytes_in_second = 0;
        }
        if self.bytes_in_second > MAX_BYTES_PER_SECOND {
            return Err(Status::too_large(MAX_BYTES_PER_SECOND));
        }
        for piece in chunk.split_inclusive(|byte| *byte == b'\n') {
            let text = piece.strip_suffix(b"\n").unwrap_or(piece);
            let kept = text.len().min(MAX_LINE_BYTES - self.line_bytes);
            output.extend_from_slice(&text[..kept]);
            self.line_bytes += kept;
            if self.backlog == 0 {
                self.bytes_in_second += kept + 1;
            }
            if piece.ends_with(b"\n") {
                output.push(b'\n');
                self.line_bytes = 0;
                self.backlog = self.backlog.saturating_sub(1);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns what passes if a chunk of 10 kB arrives every `pause_ms`.
    fn copy(path: &str, log: &str, pause_ms: u64) -> Option<String> {
        let mut now = Instant::now();
        let mut limit = LogLimit::new(path, now);
        let mut output = Vec::new();
        for chunk in log.as_bytes().chunks(10_000) {
            now += Duration::from_millis(pause_ms);
            limit.copy(chunk, &mut output, now).ok()?;
        }
        Some(String::from_utf8(output).unwrap())
    }

    #[test]
    fn only_lines_after_the_requested_tail_count_against_the_rate() {
        let log = format!("{}\n", "x".repeat(2_000)).repeat(1_000);
        assert!(copy("/log?follow=true&tailLines=1000", &log, 0).is_some_and(|output| output == log));
        assert!(copy("/log?tailLines=20", &log, 0).is_none());
        assert!(copy("/log?tailLines=20", &log, 25).is_some_and(|output| output == log));
    }

    #[test]
    fn long_line_is_cut_and_the_log_continues() {
        let log = |length| format!("before\n{}\n\nafter", "x".repeat(length));
        assert_eq!(copy("/log", &log(2_000_000), 0), Some(log(MAX_LINE_BYTES)));
    }
}
