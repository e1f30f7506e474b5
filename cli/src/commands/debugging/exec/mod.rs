//! Implements `xebec exec`: runs a command in a container and exits with its exit code.

mod command;
mod terminal;

use std::process::ExitCode;

use anyhow::{Context, Result};
use command::send;
pub(in crate::commands) use command::{CommandEvent, RemoteCommand};
use tokio::io::AsyncReadExt;
use tokio::sync::mpsc;
use xebec_proto::task;
use xebec_proto::v1::exec_input::Input;
use xebec_proto::v1::{ExecInput, ExecOpen};

use crate::args::{Connection, ExecArguments};
use crate::client::Session;
use crate::commands::{files, pods};
use crate::print;

const CHUNK_SIZE: usize = 32 * 1024;

/// Runs it.
pub(crate) async fn run(connection: &Connection, arguments: ExecArguments) -> Result<ExitCode> {
    let (session, word) = files::only(connection, arguments.pod.as_deref(), &arguments.files).await?;
    let pod = pods::resolve(&session, &word, arguments.pod_running_timeout.0).await?.pods.swap_remove(0);
    let open = ExecOpen {
        namespace: session.namespace().to_owned(),
        pod: print::name(&pod).to_owned(),
        container: pods::container(&pod, arguments.container, arguments.quiet),
        command: arguments.command,
        stdin: arguments.stdin,
        tty: arguments.tty,
    };
    relay(&session, open).await.map(exit_code)
}

/// Converts a container's exit code to that of this process.
pub(in crate::commands) fn exit_code(code: i32) -> ExitCode {
    ExitCode::from(u8::try_from(code).unwrap_or(u8::MAX))
}

/// Connects the terminal and standard streams to the command until it exits. Without a command, attaches to the
/// container's running process.
pub(super) async fn relay(session: &Session, open: ExecOpen) -> Result<i32> {
    let ExecOpen { stdin, tty, .. } = open;
    let is_attachment = open.command.is_empty();
    let _raw = if tty && stdin { terminal::RawMode::enter()? } else { None };
    let mut command = RemoteCommand::start(session, open).await?;
    if tty {
        task::spawn(terminal::follow_size(command.input.clone(), is_attachment));
    }
    if stdin {
        task::spawn(forward_stdin(command.input.clone()));
    }
    loop {
        match command.next().await? {
            CommandEvent::Output(bytes) => print::raw(&bytes)?,
            CommandEvent::Exited(code) => return Ok(code),
        }
    }
}

/// A short error for a common mistake: images often have only `sh`, or no shell at all. The runtime's own message is
/// about 400 characters long.
#[derive(Debug, thiserror::Error)]
#[error("executable {0:?} not found in the container; many images have only `sh`, and some have no shell")]
struct ExecutableNotFound(String);

impl ExecutableNotFound {
    fn from_status(error: tonic::Status, executable: &str) -> anyhow::Error {
        let mentions = |phrase: &str| error.message().contains(phrase);
        let is_missing =
            mentions("executable file not found") || (mentions(executable) && mentions("no such file or directory"));
        if is_missing { ExecutableNotFound(executable.to_owned()).into() } else { error.into() }
    }
}

/// Copies standard input to the container until either side closes.
async fn forward_stdin(input: mpsc::Sender<ExecInput>) -> Result<()> {
    let mut stdin = tokio::io::stdin();
    let mut buffer = vec![0; CHUNK_SIZE];
    loop {
        let length = stdin.read(&mut buffer).await.context("read standard input")?;
        if length == 0 {
            return send(&input, Input::StdinClosed(true)).await;
        }
        send(&input, Input::Stdin(buffer[..length].to_vec().into())).await?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_executable_gets_a_short_error() {
        let check = |message: &str, short: bool| {
            let text = ExecutableNotFound::from_status(tonic::Status::internal(message), "bash").to_string();
            assert_eq!(text.starts_with("executable \"bash\" not found in the container"), short, "{text}");
        };
        check("OCI runtime exec failed: exec: \"bash\": executable file not found in $PATH: unknown", true);
        check("exec /bin/bash: no such file or directory", true);
        check("no such file or directory: /var/lib/x", false);
        check("the node does not answer", false);
    }
}
