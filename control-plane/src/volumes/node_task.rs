//! Runs one step of an operation on a node, and carries the connection of its restic or rsync.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::BytesMut;
use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf};
use tokio::sync::mpsc::{Receiver, Sender};
use tokio::time::{Instant, timeout};
use tonic::Status;
use xebec_proto::session::VOLUME_TASK;
use xebec_proto::v1::stream_frame::Frame;
use xebec_proto::v1::volume_task::{Inspect, Step};
use xebec_proto::v1::{OpenStream, StreamFrame, VolumeDirectoryState, VolumeTask, VolumeTaskReport};

use super::context::Volumes;
use super::local_volume::LocalVolume;
use super::progress::Progress;
use super::repository::{Access, Repository};
use crate::agent_sessions::NodeStreams;

const FRAME_BYTES: usize = 128 << 10;
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
/// A node reports every second.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);
const INSPECT_TIMEOUT: Duration = Duration::from_secs(20);
const STEP_TIMEOUT: Duration = Duration::from_secs(72 * 60 * 60);

/// A volume's place on one node.
#[derive(Clone, Copy)]
pub(super) struct Site<'a> {
    pub(super) volumes: &'a Volumes,
    pub(super) volume: &'a LocalVolume,
    pub(super) node: &'a str,
    pub(super) progress: &'a Progress,
}

pub(super) fn connection() -> (DuplexStream, DuplexStream) {
    tokio::io::duplex(FRAME_BYTES * 2)
}

impl Site<'_> {
    pub(super) async fn state(self) -> Result<VolumeDirectoryState, Status> {
        let request =
            Inspect { volumes: vec![self.volume.directory_on(self.node)], can_free_space: false, is_urgent: true };
        let state = self.volumes.inspect(self.node, request).await?.volumes.remove(self.volume.name());
        state.ok_or_else(|| Status::internal("the node did not report on the volume"))
    }

    pub(super) async fn run(self, step: Step) -> Result<VolumeTaskReport, Status> {
        self.connect(step, "", connection().0).await
    }

    /// Runs a step that may put data aside. Returns a further line for the summary if it did.
    pub(super) async fn displace(self, step: Step) -> Result<String, Status> {
        let path = Some(self.run(step).await?.previous_path).filter(|path| !path.is_empty());
        Ok(path
            .map(|path| format!("\nthe previous data on node {} stays for up to a day in {path}", self.node))
            .unwrap_or_default())
    }

    pub(super) async fn is_lost(self) -> Result<bool, Status> {
        Ok(!self.volumes.has_node(self.node) || self.state().await?.is_missing)
    }

    pub(super) async fn restic(
        self,
        step: Step,
        repository: &Arc<Repository>,
        access: Access,
    ) -> Result<VolumeTaskReport, Status> {
        let (client, server) = connection();
        tokio::select! {
            biased;
            report = self.connect(step, &repository.password, client) => report,
            error = repository.clone().serve(access, server) => {
                Err(Status::failed_precondition(format!("cannot use the store of the backups: {error}")))
            }
        }
    }

    pub(super) async fn connect(
        self,
        step: Step,
        password: &str,
        peer: DuplexStream,
    ) -> Result<VolumeTaskReport, Status> {
        let task = VolumeTask {
            volume: Some(self.volume.directory_on(self.node)),
            password: password.to_owned(),
            step: Some(step),
        };
        Box::pin(self.volumes.run_task(self.node, task, peer, self.progress, STEP_TIMEOUT)).await
    }
}

impl Volumes {
    pub(super) fn site<'a>(&'a self, volume: &'a LocalVolume, progress: &'a Progress) -> Site<'a> {
        Site { volumes: self, volume, node: &volume.node, progress }
    }

    pub(super) async fn inspect(&self, node: &str, request: Inspect) -> Result<VolumeTaskReport, Status> {
        let task = VolumeTask { step: Some(Step::Inspect(request)), ..VolumeTask::default() };
        Box::pin(self.run_task(node, task, connection().0, &Progress::default(), INSPECT_TIMEOUT)).await
    }

    async fn run_task(
        &self,
        node: &str,
        task: VolumeTask,
        peer: DuplexStream,
        progress: &Progress,
        limit: Duration,
    ) -> Result<VolumeTaskReport, Status> {
        // The node opens one connection for each namespace, and a copy must not hold up anything else.
        let namespace = format!("volume/{}", task.volume.as_ref().map_or("", |volume| &volume.name));
        let open = OpenStream { namespace, pod_uid: VOLUME_TASK.to_owned(), ..OpenStream::default() };
        let opened = self.hub.open(node, open, Instant::now() + OPEN_TIMEOUT).await;
        let stream = opened.map_err(|_| Status::failed_precondition(format!("node {node} does not respond")))?;
        let (from_peer, to_peer) = tokio::io::split(peer);
        let receiving = timeout(limit, receive(stream.output, to_peer, progress));
        tokio::pin!(receiving);
        let received = tokio::select! {
            received = &mut receiving => received,
            _ = send(&stream.input, &task, from_peer, progress) => receiving.await,
        };
        let report = received.unwrap_or_else(|_| Err(format!("no result within {limit:?}")));
        report.map_err(|error| Status::failed_precondition(format!("node {node}: {error:.1000}").replace('\n', " ")))
    }
}

async fn send(
    node: &Sender<StreamFrame>,
    task: &VolumeTask,
    mut peer: ReadHalf<DuplexStream>,
    progress: &Progress,
) -> Option<()> {
    let send = |frame| node.send(StreamFrame { stream_id: String::new(), frame: Some(frame) });
    send(Frame::Stdin(task.encode_to_vec().into())).await.ok()?;
    loop {
        let mut buffer = BytesMut::with_capacity(FRAME_BYTES);
        let Ok(length @ 1..) = peer.read_buf(&mut buffer).await else {
            return send(Frame::StdinClosed(true)).await.ok();
        };
        progress.bytes.fetch_add(length as u64, Relaxed);
        send(Frame::Stdin(buffer.freeze())).await.ok()?;
    }
}

async fn receive(
    mut node: Receiver<StreamFrame>,
    mut peer: WriteHalf<DuplexStream>,
    progress: &Progress,
) -> Result<VolumeTaskReport, String> {
    // An old agent may close the stream before its answer arrives.
    let mut doubt = ", or the agent is too old for this";
    while let Ok(Some(received)) = timeout(SILENCE_TIMEOUT, node.recv()).await {
        doubt = "";
        match received.frame {
            Some(Frame::Stdout(bytes)) => {
                progress.bytes.fetch_add(bytes.len() as u64, Relaxed);
                // If the peer has failed, the tool fails too.
                peer.write_all(&bytes).await.ok();
            }
            Some(Frame::Stderr(bytes)) => {
                let report = VolumeTaskReport::decode(bytes).map_err(|error| error.to_string())?;
                if !report.error.is_empty() {
                    return Err(report.error);
                }
                if report.is_done {
                    return Ok(report);
                }
                progress.percent.store(report.percent, Relaxed);
            }
            _ => return Err("its agent is too old for this; upgrade it".to_owned()),
        }
    }
    Err(format!("the connection to its agent was lost{doubt}"))
}
