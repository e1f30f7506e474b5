//! Exec probes and hooks: exit code 0 is a success.

use super::ProbeError;
use crate::containerd::{ExecOutput, ExecSpec, Runtime};

/// Maximum bytes of a command's output that are retained for messages.
const MAX_OUTPUT_LEN: usize = 1024;

pub(super) async fn run(runtime: &dyn Runtime, id: &str, command: Vec<String>) -> Result<(), ProbeError> {
    let spec = ExecSpec { command, stdin: false, tty: false };
    let mut session = runtime.exec(id, &spec).await?;
    let mut captured = Vec::new();
    let mut code = 255;
    while let Some(output) = session.output.recv().await {
        match output {
            ExecOutput::Stdout(bytes) | ExecOutput::Stderr(bytes) => {
                captured.extend(bytes.iter().take(MAX_OUTPUT_LEN.saturating_sub(captured.len())));
            }
            ExecOutput::Exited(exit_code) => code = exit_code,
            ExecOutput::Lost => return Err(ProbeError::Lost),
        }
    }
    match code {
        0 => Ok(()),
        code => Err(ProbeError::Command { code, output: String::from_utf8_lossy(&captured).trim_end().to_owned() }),
    }
}
