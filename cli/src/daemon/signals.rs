//! Handles the termination signals of the daemons.

use anyhow::{Context, Result};
use tokio::signal::unix::{SignalKind, signal};
use xebec_proto::task;

/// Listeners for SIGTERM and SIGINT, which request a graceful shutdown.
pub(crate) struct Signals {
    terminate: tokio::signal::unix::Signal,
    interrupt: tokio::signal::unix::Signal,
}

impl Signals {
    /// Installs the handlers now, so that a signal during startup is not lost.
    pub(crate) fn catch() -> Result<Signals> {
        let catch = |kind| signal(kind).context("install signal handlers");
        Ok(Signals { terminate: catch(SignalKind::terminate())?, interrupt: catch(SignalKind::interrupt())? })
    }

    /// Waits for a signal. A second signal during a slow shutdown exits the process immediately.
    pub(crate) async fn wait(mut self) {
        self.next().await;
        tracing::info!("received termination signal; shutting down");
        task::spawn(async move {
            self.next().await;
            tracing::warn!("received a second signal; exiting immediately");
            std::process::exit(1);
        });
    }

    async fn next(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }
}
