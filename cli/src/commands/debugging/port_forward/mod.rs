//! Implements `xebec port-forward`: forwards local ports to a pod, listening on loopback unless other addresses are
//! requested.
//!
//! One task per local port accepts connections, and one task per connection copies its bytes. They end with the
//! process, which exits when the pod terminates.

mod listen;
mod pod_lifetime;
mod target;

use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context, Result, bail};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use xebec_proto::task;
use xebec_proto::v1::port_forward_input::Input;
use xebec_proto::v1::{PortForwardInput, PortForwardOpen};

use crate::args::{Connection, PortForwardArguments, PortPair};
use crate::client::Session;
use crate::commands::pods;
use crate::print;

/// Number of chunks to buffer towards the cluster before the local connection blocks.
const CHUNK_QUEUE_SIZE: usize = 16;
const CHUNK_SIZE: usize = 32 * 1024;

pub(crate) async fn run(connection: &Connection, arguments: PortForwardArguments) -> Result<()> {
    let session = Arc::new(Session::open(connection).await?);
    let timeout = arguments.pod_running_timeout.0;
    let resolved = pods::resolve(&session, &arguments.pod, timeout).await?;
    let pod = pod_lifetime::wait_until_running(&session, print::name(&resolved.pods[0]), timeout).await?;
    let addresses = listen::expand_addresses(&arguments.address);
    let (mut forwarding, mut announcements) = (JoinSet::new(), Vec::new());
    for PortPair { local, remote } in &arguments.ports {
        let (default_local_port, remote) = target::target(&resolved, remote)?;
        for listener in listen::listen(&addresses, local.unwrap_or(default_local_port)).await? {
            let local_address = listener.local_addr().context("find the local port")?;
            announcements.push(format!("Forwarding from {local_address} -> {remote}\n"));
            let (namespace, pod) = (session.namespace().to_owned(), print::name(&pod).to_owned());
            let open = PortForwardOpen { namespace, pod, port: remote.into() };
            forwarding.spawn(accept(session.clone(), listener, open));
        }
    }
    // Print all lines in one write: scripts wait for the first line and may not read further.
    print::out(&announcements.concat())?;
    tokio::select! {
        interrupted = tokio::signal::ctrl_c() => interrupted.context("wait for an interrupt"),
        Some(ended) = forwarding.join_next() => ended.context("forward a port")?,
        () = pod_lifetime::wait_until_terminated(&session, &pod) => bail!("lost connection to pod"),
    }
}

async fn accept(session: Arc<Session>, listener: TcpListener, open: PortForwardOpen) -> Result<()> {
    let last_failure = Arc::new(LastFailure::default());
    loop {
        let (tcp, _) = listener.accept().await.context("accept a connection")?;
        task::spawn(serve(session.clone(), open.clone(), tcp, last_failure.clone()));
    }
}

async fn serve(session: Arc<Session>, open: PortForwardOpen, tcp: TcpStream, last_failure: Arc<LastFailure>) {
    let port = open.port;
    let failure = forward_connection(&session, open, tcp).await.err().map(|error| {
        // Show only the message; a status would print all its fields.
        let status = error.downcast_ref::<tonic::Status>();
        status.map_or_else(|| format!("{error:#}"), |status| status.message().to_owned())
    });
    if let Some(failure) = last_failure.update(failure) {
        print::note(&format!("a connection to port {port} failed: {}", print::escape(&failure)));
    }
}

/// The last error of a port's connections. Clients retry often, so a repeated error is printed only once.
#[derive(Default)]
struct LastFailure(Mutex<Option<String>>);

impl LastFailure {
    fn update(&self, failure: Option<String>) -> Option<String> {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if *last == failure {
            return None;
        }
        last.clone_from(&failure);
        failure
    }
}

async fn forward_connection(session: &Session, open: PortForwardOpen, tcp: TcpStream) -> Result<()> {
    let (reader, mut writer) = tcp.into_split();
    let (input, messages) = mpsc::channel(CHUNK_QUEUE_SIZE);
    send(&input, Input::Open(open)).await?;
    let sending = task::spawn(copy_to_cluster(reader, input));
    let result = copy_to_local(session, messages, &mut writer).await;
    sending.abort();
    result
}

async fn copy_to_local(
    session: &Session,
    messages: mpsc::Receiver<PortForwardInput>,
    writer: &mut OwnedWriteHalf,
) -> Result<()> {
    let mut output = session.objects().port_forward(ReceiverStream::new(messages)).await?.into_inner();
    while let Some(chunk) = output.next().await {
        writer.write_all(&chunk?.data).await.context("write to the local connection")?;
    }
    writer.shutdown().await.context("close the local connection")
}

/// Copies from the local connection to the cluster until either side closes.
async fn copy_to_cluster(mut reader: OwnedReadHalf, input: mpsc::Sender<PortForwardInput>) -> Result<()> {
    let mut buffer = vec![0; CHUNK_SIZE];
    loop {
        let length = reader.read(&mut buffer).await.context("read from the local connection")?;
        if length == 0 {
            send(&input, Input::Closed(true)).await?;
            // Keep the stream open until the response ends.
            input.closed().await;
            return Ok(());
        }
        send(&input, Input::Data(buffer[..length].to_vec().into())).await?;
    }
}

async fn send(input: &mpsc::Sender<PortForwardInput>, message: Input) -> Result<()> {
    input.send(PortForwardInput { input: Some(message) }).await.context("the stream is closed")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_failure_is_reported_once() {
        let last_failure = LastFailure::default();
        let is_reported = |failure: Option<&str>| last_failure.update(failure.map(str::to_owned)).is_some();
        assert!(is_reported(Some("closed")) && !is_reported(Some("closed")) && is_reported(Some("no such pod")));
        assert!(!is_reported(None) && is_reported(Some("no such pod")));
    }
}
