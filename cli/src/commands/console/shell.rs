//! Connects a terminal in the browser to a shell in a container.
//!
//! The page sends a [`Container`], then keystrokes as binary messages and each [`Size`] as text. Output comes back as
//! binary messages, and the last message is a sentence that says why the shell ended.

use std::time::Duration;

use anyhow::{Context, Result};
use serde::Deserialize;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_tungstenite::tungstenite::Message;
use xebec_proto::v1::exec_input::Input;
use xebec_proto::v1::exec_output::Output;
use xebec_proto::v1::{ExecInput, ExecOpen, TerminalSize};

use super::forward;
use super::socket::Socket;
use crate::client::Session;

const COMMAND: [&str; 3] = ["sh", "-c", "export TERM=xterm-256color; command -v bash >/dev/null && exec bash; exec sh"];
const TIMEOUT: Duration = Duration::from_secs(30);
const QUEUED_INPUTS: usize = 16;
/// A browser reads a WebSocket faster than it draws, and would queue the rest without limit.
const OUTPUT_BYTES_PER_MILLISECOND: u64 = 2_000;

#[derive(Deserialize)]
struct Container {
    namespace: String,
    pod: String,
    container: String,
}

#[derive(Deserialize)]
struct Size {
    cols: u32,
    rows: u32,
}

pub(super) async fn serve(session: Session, mut socket: Socket) -> Result<()> {
    let reason = match relay(&session, &mut socket).await {
        Ok(code) => format!("The shell exited with code {code}."),
        Err(error) => forward::status_of(&error).message,
    };
    socket.send(Message::text(reason)).await
}

async fn relay(session: &Session, socket: &mut Socket) -> Result<i32> {
    let first = timeout(TIMEOUT, socket.receive()).await??;
    let Container { namespace, pod, container } = serde_json::from_slice(&first.into_data())?;
    let open =
        ExecOpen { namespace, pod, container, command: COMMAND.map(str::to_owned).into(), stdin: true, tty: true };
    let (inputs, receiver) = mpsc::channel(QUEUED_INPUTS);
    inputs.send(ExecInput { input: Some(Input::Open(open)) }).await?;
    let mut outputs = timeout(TIMEOUT, session.objects().exec(ReceiverStream::new(receiver))).await??.into_inner();
    loop {
        // Output must flow while the input is full, because a terminal echoes what is pasted.
        let next_input = async { Some((inputs.reserve().await.ok()?, socket.receive().await)) };
        tokio::select! {
            Some((slot, received)) = next_input => slot.send(ExecInput { input: Some(input(received?)?) }),
            output = outputs.message() => match output?.and_then(|frame| frame.output).context("the connection was lost")? {
                Output::ExitCode(code) => return Ok(code),
                Output::Stdout(bytes) | Output::Stderr(bytes) => {
                    let pause = Duration::from_millis(bytes.len() as u64 / OUTPUT_BYTES_PER_MILLISECOND);
                    socket.send(Message::binary(bytes)).await?;
                    if !pause.is_zero() {
                        sleep(pause).await;
                    }
                }
            },
        }
    }
}

fn input(message: Message) -> Result<Input> {
    if message.is_binary() {
        return Ok(Input::Stdin(message.into_data()));
    }
    let Size { cols, rows } = serde_json::from_slice(&message.into_data())?;
    Ok(Input::Resize(TerminalSize { width: cols, height: rows }))
}
