//! Ctrl-C handling: interrupts all waits, so that everything that was started can shut down in order.

use std::sync::mpsc::{Receiver, channel};

use anyhow::{Context, Result};
use xebec_integration_tests::wait;

/// Receives the termination signals (SIGINT, SIGTERM, SIGHUP) that arrive after `catch`.
pub(crate) struct Signals {
    receiver: Receiver<()>,
}

impl Signals {
    /// Installs a handler. Blocking the signals would not work, because child processes inherit the signal mask.
    pub(crate) fn catch() -> Result<Signals> {
        let (sender, receiver) = channel();
        ctrlc::set_handler(move || {
            wait::interrupt();
            // Ignore errors: the receiver may have been dropped.
            sender.send(()).unwrap_or_default();
        })
        .context("handle signals")?;
        Ok(Signals { receiver })
    }

    /// Blocks until a signal has arrived.
    pub(crate) fn wait(&self) {
        // The sender lives as long as the process, so this is never an error.
        self.receiver.recv().unwrap_or_default();
    }
}
