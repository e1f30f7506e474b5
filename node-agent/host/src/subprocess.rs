//! Runs executables on the node, with input on stdin, a timeout, and bounded output.

use std::ffi::OsStr;
use std::io;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, ChildStdin, Command};
use tokio::time::timeout;

/// Maximum bytes of output that are read; real responses have a few hundred.
const MAX_OUTPUT_BYTES: u64 = 1 << 20;
/// Maximum length of stderr in error messages.
const MAX_STDERR_CHARS: usize = 1024;
/// How long to keep reading after the process has exited. Its own output is available at once, but its children may
/// hold its pipes open forever.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(200);

/// The exit status and output of a process.
pub struct ProcessOutput {
    pub status: ExitStatus,
    pub output: Vec<u8>,
    errors: Vec<u8>,
}

impl ProcessOutput {
    /// Returns the start of its stderr, for error messages.
    pub fn stderr_text(&self) -> String {
        String::from_utf8_lossy(&self.errors).trim().chars().take(MAX_STDERR_CHARS).collect()
    }
}

/// A process could not be run to completion.
#[derive(Debug, thiserror::Error)]
pub enum SubprocessError {
    /// The executable is missing or cannot be run.
    #[error("cannot start the executable: {0}")]
    Start(io::Error),
    /// The process timed out and was killed.
    #[error("no answer within {} seconds", .0.as_secs())]
    Timeout(Duration),
    /// Reading or writing its pipes failed.
    #[error("{0}")]
    Io(io::Error),
}

/// Creates a command from a path or a name. Only `PATH` is inherited, because the agent's environment may contain a
/// token.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    command
}

/// Runs the command to completion. After `time_limit` it is killed, together with its process group.
pub async fn run(mut command: Command, input: &[u8], time_limit: Duration) -> Result<ProcessOutput, SubprocessError> {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0).kill_on_drop(true);
    let mut child = command.spawn().map_err(SubprocessError::Start)?;
    let group = child.id().and_then(|id| i32::try_from(id).ok());
    if let Ok(finished) = timeout(time_limit, communicate(&mut child, input)).await {
        return finished.map_err(SubprocessError::Io);
    }
    if let Some(group) = group {
        killpg(Pid::from_raw(group), Signal::SIGKILL).ok();
    }
    Err(SubprocessError::Timeout(time_limit))
}

async fn communicate(child: &mut Child, input: &[u8]) -> io::Result<ProcessOutput> {
    let (stdin, stdout, stderr) = (child.stdin.take(), child.stdout.take(), child.stderr.take());
    let (mut output, mut errors) = (Vec::new(), Vec::new());
    let status = {
        let pipes = async {
            let (written, stdout_read, stderr_read) =
                tokio::join!(write(stdin, input), read(stdout, &mut output), read(stderr, &mut errors));
            written.and(stdout_read).and(stderr_read)
        };
        tokio::pin!(pipes);
        let (status, io_result) = tokio::select! {
            io_result = &mut pipes => (child.wait().await, io_result),
            status = child.wait() => (status, timeout(DRAIN_TIMEOUT, &mut pipes).await.unwrap_or(Ok(()))),
        };
        io_result?;
        status?
    };
    Ok(ProcessOutput { status, output, errors })
}

async fn write(pipe: Option<ChildStdin>, input: &[u8]) -> io::Result<()> {
    let Some(mut pipe) = pipe else { return Ok(()) };
    match pipe.write_all(input).await {
        // If the process exits without reading all input, its own error explains why.
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error),
        _ => Ok(()),
    }
}

async fn read(pipe: Option<impl AsyncRead + Unpin>, buffer: &mut Vec<u8>) -> io::Result<()> {
    if let Some(pipe) = pipe {
        pipe.take(MAX_OUTPUT_BYTES).read_to_end(buffer).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEST_TIMEOUT: Duration = Duration::from_secs(60);

    async fn shell(script: &str, input: &str, time_limit: Duration) -> Result<ProcessOutput, SubprocessError> {
        let mut command = command("sh");
        command.args(["-c", script]);
        run(command, input.as_bytes(), time_limit).await
    }

    #[tokio::test]
    async fn process_gets_its_input_and_its_output_is_captured() {
        let finished = shell("tr a-z A-Z; echo ' it leaks ' >&2; exit 3", "ahoy", TEST_TIMEOUT).await.unwrap();
        assert_eq!((finished.status.code(), finished.output.as_slice()), (Some(3), b"AHOY".as_slice()));
        assert_eq!(finished.stderr_text(), "it leaks");
    }

    #[tokio::test]
    async fn run_time_and_output_are_bounded() {
        let hung = shell("sleep 60", "", Duration::from_millis(50)).await;
        assert!(matches!(hung, Err(SubprocessError::Timeout(_))));
        assert!(matches!(run(command("/no/program"), b"", TEST_TIMEOUT).await, Err(SubprocessError::Start(_))));
        let endless = shell("exec cat /dev/zero", "", TEST_TIMEOUT).await.unwrap();
        assert_eq!(endless.output.len(), 1 << 20);
        let orphan = shell("sleep 600 & echo $!", "", TEST_TIMEOUT).await.unwrap();
        let orphan = String::from_utf8(orphan.output).unwrap().trim().parse().unwrap();
        nix::sys::signal::kill(Pid::from_raw(orphan), Signal::SIGKILL).unwrap();
    }
}
