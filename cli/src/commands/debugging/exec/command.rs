//! The streams of an exec or attach session.

use std::io::Write;

use anyhow::{Context, Result, ensure};
use tokio::sync::mpsc;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use xebec_proto::v1::exec_input::Input;
use xebec_proto::v1::exec_output::Output;
use xebec_proto::v1::{ExecInput, ExecOpen, ExecOutput};

use super::ExecutableNotFound;
use crate::client::Session;

/// Number of input frames to buffer; further writes wait.
const INPUT_QUEUE_SIZE: usize = 16;

/// An event from the remote command.
pub(in crate::commands) enum CommandEvent {
    /// Data on its standard output.
    Output(Vec<u8>),
    /// The exit code, which is the last event. For an attachment it is always 0.
    Exited(i32),
}

/// A running remote command.
pub(in crate::commands) struct RemoteCommand {
    /// `None` for an attachment to the container's own process.
    executable: Option<String>,
    /// Carries stdin data and terminal resizes.
    pub(in crate::commands) input: mpsc::Sender<ExecInput>,
    output: tonic::Streaming<ExecOutput>,
}

impl RemoteCommand {
    /// Starts the command or, without one, attaches to the running process.
    pub(in crate::commands) async fn start(session: &Session, open: ExecOpen) -> Result<RemoteCommand> {
        let executable = open.command.first().cloned();
        let (input, frames) = mpsc::channel(INPUT_QUEUE_SIZE);
        send(&input, Input::Open(open)).await?;
        let frames = ReceiverStream::new(frames);
        let Some(executable) = executable else {
            let output = session.objects().attach(frames).await?.into_inner();
            return Ok(RemoteCommand { executable: None, input, output });
        };
        let output = session.objects().exec(frames).await;
        let output = output.map_err(|error| ExecutableNotFound::from_status(error, &executable))?.into_inner();
        Ok(RemoteCommand { executable: Some(executable), input, output })
    }

    /// Returns the next event. Remote stderr is copied to this process's stderr.
    pub(in crate::commands) async fn next(&mut self) -> Result<CommandEvent> {
        while let Some(frame) = self.output.next().await {
            let explain = |error| match &self.executable {
                Some(executable) => ExecutableNotFound::from_status(error, executable),
                None => error.into(),
            };
            match frame.map_err(explain)?.output {
                Some(Output::Stdout(bytes)) => return Ok(CommandEvent::Output(bytes.to_vec())),
                Some(Output::Stderr(bytes)) => std::io::stderr().write_all(&bytes)?,
                Some(Output::ExitCode(code)) => return Ok(CommandEvent::Exited(code)),
                None => {}
            }
        }
        ensure!(self.executable.is_none(), "the stream closed before the command exited");
        Ok(CommandEvent::Exited(0))
    }

    /// Waits for the exit code, discarding the output.
    pub(in crate::commands) async fn wait(&mut self) -> Result<i32> {
        loop {
            if let CommandEvent::Exited(code) = self.next().await? {
                return Ok(code);
            }
        }
    }
}

pub(super) async fn send(input: &mpsc::Sender<ExecInput>, frame: Input) -> Result<()> {
    input.send(ExecInput { input: Some(frame) }).await.context("the stream is closed")
}
