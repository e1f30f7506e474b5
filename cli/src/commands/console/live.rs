//! Carries all Windows and logs of a tab over one WebSocket, because a browser opens only six HTTP/1 connections.
//!
//! The page sends [`Command`]s. A stream's bytes come back as binary messages that start with its ID (four bytes, big
//! endian), and its end as `{"id": …, "error": Status or null}`.

use std::collections::BTreeMap;
use std::time::Instant;

use anyhow::{Result, ensure};
use futures::StreamExt;
use serde::Deserialize;
use serde_json::json;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio_tungstenite::tungstenite::Message;
use xebec_model::Status;

use super::forward;
use super::log_limit::LogLimit;
use super::socket::Socket;
use crate::client::Session;

const MAX_STREAMS: usize = 128;
const QUEUED_MESSAGES: usize = 16;

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "camelCase")]
enum Command {
    Open { id: u32, path: String, format: Format },
    Close { id: u32 },
}

#[derive(Clone, Copy, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
enum Format {
    Window,
    Log,
}

pub(super) async fn serve(session: Session, mut socket: Socket) -> Result<()> {
    let (sender, mut outgoing) = mpsc::channel(QUEUED_MESSAGES);
    let mut tasks = JoinSet::new();
    let mut streams = BTreeMap::<u32, AbortHandle>::new();
    loop {
        let message = tokio::select! {
            Some(message) = outgoing.recv() => {
                socket.send(message).await?;
                continue;
            }
            Some(_) = tasks.join_next() => {
                streams.retain(|_, task| !task.is_finished());
                continue;
            }
            received = socket.receive() => received?,
        };
        let ended = match serde_json::from_slice(&message.into_data())? {
            Command::Close { id } => streams.remove(&id),
            Command::Open { id, path, format } => {
                ensure!(streams.len() < MAX_STREAMS, "too many streams");
                streams
                    .insert(id, tasks.spawn(Stream { id, path, format, sender: sender.clone() }.run(session.clone())))
            }
        };
        if let Some(task) = ended {
            task.abort();
        }
    }
}

struct Stream {
    id: u32,
    path: String,
    format: Format,
    sender: mpsc::Sender<Message>,
}

impl Stream {
    async fn run(self, session: Session) -> Result<()> {
        let error = self.relay(&session).await.err().map(|status| status.to_json());
        Ok(self.sender.send(Message::text(json!({"id": self.id, "error": error}).to_string())).await?)
    }

    async fn relay(&self, session: &Session) -> Result<(), Status> {
        let accept = if self.format == Format::Window { forward::WINDOW_TYPE } else { "*/*" };
        let mut chunks = forward::get(session, &self.path, accept).await?.into_data_stream();
        let mut log_limit = LogLimit::new(&self.path, Instant::now());
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk.map_err(|_| Status::service_unavailable("the connection to the master was lost"))?;
            let mut message = self.id.to_be_bytes().to_vec();
            match self.format {
                Format::Window => message.extend_from_slice(&chunk),
                Format::Log => log_limit.copy(&chunk, &mut message, Instant::now())?,
            }
            self.sender.send(Message::binary(message)).await.map_err(Status::internal)?;
        }
        Ok(())
    }
}
