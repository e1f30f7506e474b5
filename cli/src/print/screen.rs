//! Live output on standard error for long-running commands: status lines at the bottom that are redrawn in place, with
//! all other messages above them.
//!
//! Without a terminal, nothing is redrawn: each status line is written once, when it first appears.

use std::io::{self, IsTerminal, Write};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use terminal_size::{Height, Width, terminal_size_of};

use super::escape;

/// Fallback if the terminal does not report its size.
const DEFAULT_SIZE: (usize, usize) = (80, 24);

/// Holds the current status lines. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Screen(Arc<Mutex<Vec<String>>>);

impl Screen {
    /// Prints a permanent message above the status lines.
    pub(crate) fn message(&self, text: &str) {
        let drawn = self.drawn();
        put(&above(&drawn, &format!("{text}\n"), is_terminal()));
    }

    /// Writes complete lines to standard output. If both streams are a terminal, the lines appear above the status
    /// lines.
    pub(crate) fn print(&self, lines: &[u8]) -> anyhow::Result<()> {
        let drawn = self.drawn();
        if drawn.is_empty() || !is_terminal() || !io::stdout().is_terminal() {
            // Release the lock, so that a slow reader blocks no other output.
            drop(drawn);
            return super::raw(lines);
        }
        put(&erase(drawn.len()));
        let printed = super::raw(lines);
        put(&joined(&drawn));
        printed
    }

    /// Replaces the status lines.
    pub(crate) fn set_status(&self, lines: &[String]) {
        let mut drawn = self.drawn();
        let lines: Vec<String> = lines.iter().map(|line| escape(line).into_owned()).collect();
        if is_terminal() {
            let lines = fit(&lines, size());
            put(&(erase(drawn.len()) + &joined(&lines)));
            *drawn = lines;
        } else {
            let new_lines: Vec<String> = lines.iter().filter(|line| !drawn.contains(line)).cloned().collect();
            put(&joined(&new_lines));
            *drawn = lines;
        }
    }

    /// Leaves the current status lines on the screen for good.
    pub(crate) fn freeze_status(&self) {
        self.drawn().clear();
    }

    fn drawn(&self) -> MutexGuard<'_, Vec<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Lets the logger write above the status lines.
impl Write for Screen {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let drawn = self.drawn();
        put(&above(&drawn, &String::from_utf8_lossy(bytes), is_terminal()));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn is_terminal() -> bool {
    io::stderr().is_terminal()
}

/// Returns the terminal's columns and rows.
fn size() -> (usize, usize) {
    terminal_size_of(io::stderr()).map_or(DEFAULT_SIZE, |(Width(width), Height(height))| (width.into(), height.into()))
}

/// Writes to standard error, ignoring errors: the reader may have exited.
fn put(text: &str) {
    io::stderr().write_all(text.as_bytes()).unwrap_or_default();
}

fn joined(lines: &[String]) -> String {
    lines.iter().map(|line| format!("{line}\n")).collect()
}

/// Returns the escape sequence that moves up by `lines` and clears to the end of the screen.
fn erase(lines: usize) -> String {
    if lines == 0 { String::new() } else { format!("\u{1b}[{lines}A\u{1b}[0J") }
}

/// Returns the output that inserts `text` above the status lines.
fn above(drawn: &[String], text: &str, is_terminal: bool) -> String {
    if is_terminal { erase(drawn.len()) + text + &joined(drawn) } else { text.to_owned() }
}

/// Truncates the lines to the terminal size: lines that scroll off or wrap cannot be redrawn.
fn fit(lines: &[String], (width, height): (usize, usize)) -> Vec<String> {
    let max_lines = height.saturating_sub(1).max(1);
    let cut = |line: &String| match line.char_indices().nth(width.saturating_sub(1)) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line.clone(),
    };
    if lines.len() <= max_lines {
        return lines.iter().map(cut).collect();
    }
    let rest = format!("… and {} more lines", lines.len() - (max_lines - 1));
    lines[..max_lines - 1].iter().map(cut).chain([rest]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(texts: &[&str]) -> Vec<String> {
        texts.iter().map(|text| (*text).to_owned()).collect()
    }

    #[test]
    fn messages_appear_above_the_status_lines() {
        let drawn = lines(&["a", "b"]);
        assert_eq!(above(&drawn, "note\n", true), "\u{1b}[2A\u{1b}[0Jnote\na\nb\n");
        assert_eq!(above(&drawn, "note\n", false), "note\n");
        assert_eq!(above(&[], "note\n", true), "note\n");
    }

    #[test]
    fn status_lines_are_truncated_to_the_terminal_size() {
        let all_lines = lines(&["one", "größer", "three", "four"]);
        assert_eq!(fit(&all_lines, (80, 24)), all_lines);
        assert_eq!(fit(&all_lines, (5, 4)), ["one", "größ…", "… and 2 more lines"]);
    }
}
