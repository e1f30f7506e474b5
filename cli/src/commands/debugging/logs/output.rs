//! The destination of followed logs.

use anyhow::{Context, Result};
use xebec_proto::task;

use crate::print::{self, Screen};

/// Clones write to the same destination.
#[derive(Clone)]
pub(super) enum LogOutput {
    /// Standard output, for `xebec logs`.
    Stdout,
    /// Above the status lines of `xebec dev`.
    AboveStatus(Screen),
}

impl LogOutput {
    /// Prints complete lines. In `xebec dev`, writes on a blocking thread, so that a slow reader does not stall the
    /// in-process cluster.
    pub(super) async fn print(&self, lines: Vec<u8>) -> Result<()> {
        match self {
            LogOutput::Stdout => print::raw(&lines),
            LogOutput::AboveStatus(_) if lines.is_empty() => Ok(()),
            LogOutput::AboveStatus(screen) => {
                let screen = screen.clone();
                task::spawn_blocking(move || screen.print(&lines)).await.context("print a log")?
            }
        }
    }

    /// Prints a message for the user alongside the logs.
    pub(super) fn note(&self, text: &str) {
        match self {
            LogOutput::Stdout => print::note(text),
            LogOutput::AboveStatus(screen) => screen.message(text),
        }
    }

    /// Whether following stops once all pods have finished.
    pub(super) fn is_finite(&self) -> bool {
        matches!(self, LogOutput::Stdout)
    }
}
