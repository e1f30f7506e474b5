//! Serves an attachment: what a running container says from now on, as it says it, and what it is told.

use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::net::unix::pipe;
use tokio::sync::{broadcast, mpsc};
use tokio::time::Instant;
use xebec_api::status::Status;
use xebec_node_plan::logline::Stream;
use xebec_node_plan::pod::event::container_of;
use xebec_proto::causes::chain;
use xebec_proto::v1::stream_frame::Frame;
use xebec_proto::v1::{AttachStream, StreamFrame};

use super::{Client, ClientGone};
use crate::containerd::{RuntimeError, open_sender};
use crate::logs::{Chunk, LogKey};
use crate::node::Node;
use crate::pods::PodView;
use crate::steps::PodContext;
use crate::steps::start::fifo;

/// A container that ends so soon after a client has come was ending already: its last words may lie before.
const ENDING: Duration = Duration::from_secs(5);
/// A client whose input has ended hears so long what the container answers.
const LAST_ANSWER: Duration = Duration::from_secs(1);
const LOST: &str = "the container says more than the client takes: output was lost";

pub(super) async fn serve(
    node: &Arc<Node>,
    view: &PodView,
    container: &str,
    wanted: &AttachStream,
    client: &Client,
    input: mpsc::Receiver<StreamFrame>,
) -> Result<(), ClientGone> {
    let (id, starts) = {
        let observed = view.observed.borrow();
        let record = observed.container(container);
        (record.running().map(|running| running.id.clone()), record.starts)
    };
    // Told so, clients show the log instead.
    let over = || Status::bad_request(format!("container \"{container}\" is not running"));
    let (Some(id), Some(attempt)) = (id, starts.checked_sub(1)) else {
        return client.fail(&over()).await;
    };
    let pod = PodContext { node: node.clone(), desired: view.desired.borrow().clone(), addresses: None };
    let log = LogKey::new(&pod.desired.pod, container, attempt);
    let Some(output) = node.logs.attach(&log) else {
        return client.fail(&over()).await;
    };
    let has_said = || std::fs::metadata(node.logs.path(&log)).is_ok_and(|file| file.len() > 0);
    match Process::open(&pod, container, attempt, id) {
        Ok(process) => tokio::select! {
            fed = feed(process, wanted.stdin, input) => {
                fed?;
                client.send(Frame::End(true)).await
            }
            () = client.gone() => Err(ClientGone),
            answered = answer(output, client, ENDING) => match answered? {
                End::Missed if has_said() => client.fail(&over()).await,
                End::Missed | End::Told => client.send(Frame::End(true)).await,
                End::Lost => client.fail(&Status::service_unavailable(LOST)).await,
            },
        },
        Err(error) => client.fail(&Status::internal(chain(&error))).await,
    }
}

/// The first process of a container.
struct Process {
    node: Arc<Node>,
    id: String,
    /// Absent if it was given none.
    stdin: Option<pipe::Sender>,
    /// Whether its input ends with its first client.
    once: bool,
    terminal: bool,
}

impl Process {
    fn open(pod: &PodContext, name: &str, attempt: u32, id: String) -> Result<Process, RuntimeError> {
        let container = container_of(pod.desired.spec(), name);
        let container = container.as_deref();
        let is_set = |flag: Option<bool>| flag == Some(true);
        let stdin = match container.is_some_and(|container| is_set(container.stdin)) {
            true => Some(open_sender(&fifo(pod, name, attempt, "in"))?),
            false => None,
        };
        let once = container.is_some_and(|container| is_set(container.stdin_once));
        let terminal = container.is_some_and(|container| is_set(container.tty));
        Ok(Process { node: pod.node.clone(), id, stdin, once, terminal })
    }

    async fn take(&mut self, frame: Frame) -> Result<(), RuntimeError> {
        match frame {
            Frame::Stdin(bytes) => self.write(&bytes).await,
            Frame::StdinClosed(_) if self.once && self.stdin.take().is_some() => {
                self.node.runtime.close_input(&self.id).await
            }
            Frame::Resize(size) if self.terminal => self.node.runtime.resize(&self.id, size.width, size.height).await,
            _ => Ok(()),
        }
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<(), RuntimeError> {
        let Some(stdin) = &mut self.stdin else { return Ok(()) };
        let failed = |source| RuntimeError::Io { operation: "write to", path: self.id.clone().into(), source };
        stdin.write_all(bytes).await.map_err(failed)
    }
}

/// Ends when the client has gone, or is to: as with kubelets, when its input ends and that of the container stays open.
async fn feed(mut process: Process, has_input: bool, mut input: mpsc::Receiver<StreamFrame>) -> Result<(), ClientGone> {
    while let Some(frame) = input.recv().await {
        let is_for_it = |frame: &Frame| has_input || matches!(frame, Frame::Resize(_));
        let Some(frame) = frame.frame.filter(is_for_it) else { continue };
        if matches!(frame, Frame::StdinClosed(_)) && !process.once && process.stdin.is_some() {
            tokio::time::sleep(LAST_ANSWER).await;
            return Ok(());
        }
        if let Err(error) = process.take(frame).await {
            tracing::debug!(error = chain(&error), "a container was not told what it was sent");
        }
    }
    Err(ClientGone)
}

/// How an attachment ended.
#[derive(Debug, PartialEq)]
enum End {
    /// With the container, after the client was told all that it said.
    Told,
    /// With the container, and so soon that it may have said all before the client came.
    Missed,
    /// With output that the client did not take in time.
    Lost,
}

/// `ending`: how soon an end is one that the client came too late for.
async fn answer(mut output: broadcast::Receiver<Chunk>, client: &Client, ending: Duration) -> Result<End, ClientGone> {
    let (came, mut is_silent) = (Instant::now(), true);
    loop {
        let frame = match output.recv().await {
            Ok((Stream::Stdout, bytes)) => Frame::Stdout(bytes),
            Ok((Stream::Stderr, bytes)) => Frame::Stderr(bytes),
            Err(broadcast::error::RecvError::Closed) if is_silent && came.elapsed() < ending => return Ok(End::Missed),
            Err(broadcast::error::RecvError::Closed) => return Ok(End::Told),
            Err(broadcast::error::RecvError::Lagged(_)) => return Ok(End::Lost),
        };
        is_silent = false;
        client.send(frame).await?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn attached(says: &[&'static str], ending: Duration) -> End {
        let (container, output) = broadcast::channel(4);
        let (client, mut heard) = mpsc::channel(4);
        for word in says {
            container.send((Stream::Stdout, (*word).into())).unwrap();
        }
        drop(container);
        let answered = answer(output, &Client(client), ending).await;
        for word in says {
            assert_eq!(heard.recv().await.unwrap().frame, Some(Frame::Stdout((*word).into())));
        }
        answered.unwrap()
    }

    /// A short command has often said all when its client comes, who must not take the silence for all there was.
    #[tokio::test]
    async fn an_end_before_the_client_has_heard_anything_is_told_apart() {
        assert_eq!(attached(&[], ENDING).await, End::Missed);
        assert_eq!(attached(&["hello"], ENDING).await, End::Told);
        assert_eq!(attached(&[], Duration::ZERO).await, End::Told);
    }
}
