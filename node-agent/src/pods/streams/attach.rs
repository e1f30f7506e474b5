//! Serves `attach`: streams a running container's output from now on, and forwards input to it.

use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::net::unix::pipe;
use tokio::sync::{broadcast, mpsc};
use tokio::time::Instant;
use xebec_model::status::Status;
use xebec_node_plan::container::logline::Stream;
use xebec_node_plan::desired::Desired;
use xebec_node_plan::pod_spec::lookup::container_of;
use xebec_proto::causes::chain;
use xebec_proto::v1::stream_frame::Frame;
use xebec_proto::v1::{AttachStream, StreamFrame};

use super::Containers;
use super::{ClientDisconnected, StreamClient};
use crate::containerd::{Runtime, RuntimeError, open_sender};
use crate::logs::{Chunk, LogKey};
use crate::pods::PodView;
use crate::steps::start::fifo_in;

/// A container that exits this soon after a client attached was already finishing, and its final output may predate the
/// attach.
const EARLY_EXIT_WINDOW: Duration = Duration::from_secs(5);
/// After a client's input has ended, it still receives the container's output for this long.
const OUTPUT_LINGER: Duration = Duration::from_secs(1);
const OUTPUT_LOST: &str = "the container writes faster than the client reads: output was lost";

pub(super) async fn serve(
    containers: &Containers,
    view: &PodView,
    container: &str,
    request: &AttachStream,
    client: &StreamClient,
    input: mpsc::Receiver<StreamFrame>,
) -> Result<(), ClientDisconnected> {
    let (id, starts) = {
        let observed = view.observed.borrow();
        let record = observed.container(container);
        (record.running().map(|running| running.id.clone()), record.starts)
    };
    // On this error, clients fall back to showing the log.
    let not_running = || Status::bad_request(format!("container \"{container}\" is not running"));
    let (Some(id), Some(attempt)) = (id, starts.checked_sub(1)) else {
        return client.fail(&not_running()).await;
    };
    let desired = view.desired.borrow().clone();
    let log = LogKey::new(&desired.pod, container, attempt);
    let Some(output) = containers.logs.attach(&log) else {
        return client.fail(&not_running()).await;
    };
    let has_output = || std::fs::metadata(containers.logs.path(&log)).is_ok_and(|file| file.len() > 0);
    match AttachedProcess::open(containers, &desired, container, attempt, id) {
        Ok(process) => tokio::select! {
            result = forward_input(process, request.stdin, input) => {
                result?;
                client.send(Frame::End(true)).await
            }
            () = client.disconnected() => Err(ClientDisconnected),
            outcome = forward_output(output, client, EARLY_EXIT_WINDOW) => match outcome? {
                AttachEnd::Missed if has_output() => client.fail(&not_running()).await,
                AttachEnd::Missed | AttachEnd::Complete => client.send(Frame::End(true)).await,
                AttachEnd::Lost => client.fail(&Status::service_unavailable(OUTPUT_LOST)).await,
            },
        },
        Err(error) => client.fail(&Status::internal(chain(&error))).await,
    }
}

/// A container's main process.
struct AttachedProcess {
    runtime: Arc<dyn Runtime>,
    id: String,
    /// `None` if the container has no stdin.
    stdin: Option<pipe::Sender>,
    /// Whether stdin is closed after the first client (`stdinOnce`).
    once: bool,
    terminal: bool,
}

impl AttachedProcess {
    fn open(
        containers: &Containers,
        desired: &Desired,
        name: &str,
        attempt: u32,
        id: String,
    ) -> Result<AttachedProcess, RuntimeError> {
        let container = container_of(desired.spec(), name);
        let container = container.as_deref();
        let is_set = |flag: Option<bool>| flag == Some(true);
        let pod_dir = containers.layout.pod(desired.pod.metadata.uid.as_deref().unwrap_or_default());
        let stdin = match container.is_some_and(|container| is_set(container.stdin)) {
            true => Some(open_sender(&fifo_in(&pod_dir, name, attempt, "in"))?),
            false => None,
        };
        let stdin_once = container.is_some_and(|container| is_set(container.stdin_once));
        let terminal = container.is_some_and(|container| is_set(container.tty));
        Ok(AttachedProcess { runtime: containers.runtime.clone(), id, stdin, once: stdin_once, terminal })
    }

    async fn handle_frame(&mut self, frame: Frame) -> Result<(), RuntimeError> {
        match frame {
            Frame::Stdin(bytes) => self.write(&bytes).await,
            Frame::StdinClosed(_) if self.once && self.stdin.take().is_some() => {
                self.runtime.close_input(&self.id).await
            }
            Frame::Resize(size) if self.terminal => self.runtime.resize(&self.id, size.width, size.height).await,
            _ => Ok(()),
        }
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<(), RuntimeError> {
        let Some(stdin) = &mut self.stdin else { return Ok(()) };
        let failed = |source| RuntimeError::Io { operation: "write to", path: self.id.clone().into(), source };
        stdin.write_all(bytes).await.map_err(failed)
    }
}

/// Forwards input until the client disconnects or has to be detached. As with the kubelet, it is detached when its
/// input ends while the container's stdin stays open.
async fn forward_input(
    mut process: AttachedProcess,
    has_input: bool,
    mut input: mpsc::Receiver<StreamFrame>,
) -> Result<(), ClientDisconnected> {
    while let Some(frame) = input.recv().await {
        let is_relevant = |frame: &Frame| has_input || matches!(frame, Frame::Resize(_));
        let Some(frame) = frame.frame.filter(is_relevant) else { continue };
        if matches!(frame, Frame::StdinClosed(_)) && !process.once && process.stdin.is_some() {
            tokio::time::sleep(OUTPUT_LINGER).await;
            return Ok(());
        }
        if let Err(error) = process.handle_frame(frame).await {
            tracing::debug!(error = chain(&error), "failed to forward input to the container");
        }
    }
    Err(ClientDisconnected)
}

/// How an attach session ended.
#[derive(Debug, PartialEq)]
enum AttachEnd {
    /// The container exited, and the client has received all of its output.
    Complete,
    /// The container exited so soon that all of its output may predate the attach.
    Missed,
    /// The client was too slow, and output was lost.
    Lost,
}

/// Forwards output to the client. An exit within `early_exit_window` without any output counts as missed.
async fn forward_output(
    mut output: broadcast::Receiver<Chunk>,
    client: &StreamClient,
    early_exit_window: Duration,
) -> Result<AttachEnd, ClientDisconnected> {
    let (attached_at, mut is_silent) = (Instant::now(), true);
    loop {
        let frame = match output.recv().await {
            Ok((Stream::Stdout, bytes)) => Frame::Stdout(bytes),
            Ok((Stream::Stderr, bytes)) => Frame::Stderr(bytes),
            Err(broadcast::error::RecvError::Closed) if is_silent && attached_at.elapsed() < early_exit_window => {
                return Ok(AttachEnd::Missed);
            }
            Err(broadcast::error::RecvError::Closed) => return Ok(AttachEnd::Complete),
            Err(broadcast::error::RecvError::Lagged(_)) => return Ok(AttachEnd::Lost),
        };
        is_silent = false;
        client.send(frame).await?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn attached(lines: &[&'static str], early_exit_window: Duration) -> AttachEnd {
        let (container, output) = broadcast::channel(4);
        let (client, mut received) = mpsc::channel(4);
        for word in lines {
            container.send((Stream::Stdout, (*word).into())).unwrap();
        }
        drop(container);
        let outcome = forward_output(output, &StreamClient(client), early_exit_window).await;
        for word in lines {
            assert_eq!(received.recv().await.unwrap().frame, Some(Frame::Stdout((*word).into())));
        }
        outcome.unwrap()
    }

    /// A short command has often written everything before its client attaches, and the client must not conclude that
    /// there was no output.
    #[tokio::test]
    async fn early_exit_without_output_is_distinguished() {
        assert_eq!(attached(&[], EARLY_EXIT_WINDOW).await, AttachEnd::Missed);
        assert_eq!(attached(&["hello"], EARLY_EXIT_WINDOW).await, AttachEnd::Complete);
        assert_eq!(attached(&[], Duration::ZERO).await, AttachEnd::Complete);
    }
}
