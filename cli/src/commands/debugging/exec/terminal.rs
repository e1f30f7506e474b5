//! Terminal handling for interactive sessions: raw mode and size propagation.

use std::io::{IsTerminal, stdin};

use anyhow::{Context, Result};
use nix::sys::termios::{SetArg, Termios, cfmakeraw, tcgetattr, tcsetattr};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use xebec_proto::v1::exec_input::Input;
use xebec_proto::v1::{ExecInput, TerminalSize};

/// Keeps the terminal in raw mode until dropped, so that all keys, including Ctrl-C, reach the container.
pub(super) struct RawMode {
    before: Termios,
}

impl RawMode {
    /// Returns `None` and changes nothing if standard input is not a terminal.
    pub(super) fn enter() -> Result<Option<RawMode>> {
        if !stdin().is_terminal() {
            return Ok(None);
        }
        let before = tcgetattr(stdin()).context("read the terminal's settings")?;
        let mut raw = before.clone();
        cfmakeraw(&mut raw);
        tcsetattr(stdin(), SetArg::TCSANOW, &raw).context("change the terminal's settings")?;
        Ok(Some(RawMode { before }))
    }
}

impl Drop for RawMode {
    fn drop(&mut self) {
        if let Err(error) = tcsetattr(stdin(), SetArg::TCSANOW, &self.before) {
            crate::print::note(&format!("cannot restore the terminal ({error}); run `reset`"));
        }
    }
}

/// Sends the terminal size now and on every change. With `redraws`, first sends a different size, so that the remote
/// application sees a change and redraws its screen.
pub(super) async fn follow_size(input: mpsc::Sender<ExecInput>, redraws: bool) -> Result<()> {
    let mut changes = signal(SignalKind::window_change()).context("watch the terminal's size")?;
    let mut offset = u32::from(redraws);
    loop {
        if let Some((width, height)) = terminal_size::terminal_size() {
            let size = TerminalSize { width: u32::from(width.0) + offset, height: u32::from(height.0) + offset };
            input.send(ExecInput { input: Some(Input::Resize(size)) }).await.context("the stream is closed")?;
        }
        if std::mem::take(&mut offset) == 0 {
            changes.recv().await;
        }
    }
}
