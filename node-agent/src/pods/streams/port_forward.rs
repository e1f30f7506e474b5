//! Serves one connection to a pod's port: on its loopback for port forwarding, or on its IP address for masters that
//! connect as another pod would.

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use xebec_model::status::Status;
use xebec_node_host::namespace_pins::NET;
use xebec_node_network::{PodDestination, connect};
use xebec_node_plan::network::addresses::Addresses;
use xebec_node_plan::pod::observed::Preparation;
use xebec_proto::causes::root;
use xebec_proto::v1::stream_frame::Frame;
use xebec_proto::v1::{DialStream, PortForwardStream, StreamFrame};

use super::Containers;
use super::{ClientDisconnected, StreamClient};
use crate::pods::PodView;

/// Bytes per read.
const CHUNK_SIZE: usize = 32 * 1024;

/// Serves a connection to the pod's loopback.
pub(super) async fn serve(
    containers: &Containers,
    view: &PodView,
    request: &PortForwardStream,
    client: &StreamClient,
    input: mpsc::Receiver<StreamFrame>,
) -> Result<(), ClientDisconnected> {
    let to = |_: Addresses, port| PodDestination::Loopback(port);
    match open(containers, view, request.port, to).await {
        Ok(connection) => relay(connection, client, input).await,
        Err(status) => client.fail(&status).await,
    }
}

/// Serves a connection to one of the pod's addresses. An empty frame signals that it is established.
pub(super) async fn dial(
    containers: &Containers,
    view: &PodView,
    request: &DialStream,
    client: &StreamClient,
    input: mpsc::Receiver<StreamFrame>,
) -> Result<(), ClientDisconnected> {
    match open(containers, view, request.port, PodDestination::Addresses).await {
        Ok(connection) => {
            client.send(Frame::Stdout(Bytes::new())).await?;
            relay(connection, client, input).await
        }
        Err(status) => client.fail(&status).await,
    }
}

async fn open(
    containers: &Containers,
    view: &PodView,
    port: u32,
    to: impl Fn(Addresses, u16) -> PodDestination,
) -> Result<TcpStream, Status> {
    let desired = view.desired.borrow().clone();
    let name = desired.pod.metadata.name.as_deref().unwrap_or_default();
    let (addresses, sandbox_is_ready) = {
        let observed = view.observed.borrow();
        (observed.addresses(), observed.sandbox == Preparation::Ready)
    };
    let port = u16::try_from(port).ok().filter(|port| *port > 0);
    let (Some(addresses), Some(port)) = (addresses.filter(|_| sandbox_is_ready), port) else {
        return Err(Status::bad_request(format!("pod {name} is not running")));
    };
    let pins = containers.layout.pod(desired.pod.metadata.uid.as_deref().unwrap_or_default()).join("ns");
    let namespace = (desired.spec().host_network != Some(true)).then(|| pins.join(NET));
    connect(namespace, to(addresses, port)).await.map_err(|error| {
        // Only the root cause is reported; the outer errors contain host paths that do not concern the client.
        let reason = root(&error);
        Status::bad_request(format!("cannot connect to port {port} of pod {name}: {reason}"))
    })
}

/// Relays bytes in both directions until the pod closes the connection or the client disconnects.
async fn relay(
    connection: TcpStream,
    client: &StreamClient,
    input: mpsc::Receiver<StreamFrame>,
) -> Result<(), ClientDisconnected> {
    let (reader, writer) = connection.into_split();
    tokio::select! {
        disconnected = forward_input(writer, input) => Err(disconnected),
        () = client.disconnected() => Err(ClientDisconnected),
        result = forward_output(reader, client) => result,
    }
}

/// Forwards input until the client disconnects. Data that the pod does not accept is dropped, since it is closing the
/// connection or has closed it.
async fn forward_input(
    mut writer: impl AsyncWrite + Unpin,
    mut input: mpsc::Receiver<StreamFrame>,
) -> ClientDisconnected {
    while let Some(frame) = input.recv().await {
        let written = match frame.frame {
            Some(Frame::Stdin(bytes)) => writer.write_all(&bytes).await,
            Some(Frame::StdinClosed(_)) => writer.shutdown().await,
            _ => Ok(()),
        };
        if let Err(error) = written {
            tracing::debug!(%error, "failed to write to a forwarded connection");
        }
    }
    ClientDisconnected
}

async fn forward_output(mut reader: impl AsyncRead + Unpin, client: &StreamClient) -> Result<(), ClientDisconnected> {
    loop {
        let mut buffer = BytesMut::with_capacity(CHUNK_SIZE);
        match reader.read_buf(&mut buffer).await {
            Ok(0) => return client.send(Frame::End(true)).await,
            Ok(_) => client.send(Frame::Stdout(buffer.freeze())).await?,
            Err(error) => {
                return client.fail(&Status::internal(format!("a connection to the pod broke: {error}"))).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(frame: Frame) -> StreamFrame {
        StreamFrame { stream_id: String::new(), frame: Some(frame) }
    }

    #[tokio::test]
    async fn bytes_go_both_ways_until_the_pod_closes() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let pod = tokio::spawn(async move {
            let (mut tcp, _) = listener.accept().await.unwrap();
            let mut received = Vec::new();
            tcp.read_to_end(&mut received).await.unwrap();
            tcp.write_all(&received).await.unwrap();
        });
        let (output, mut from_node) = mpsc::channel(4);
        let (to_node, input) = mpsc::channel(4);
        to_node.send(frame(Frame::Stdin("hello".into()))).await.unwrap();
        to_node.send(frame(Frame::StdinClosed(true))).await.unwrap();
        let connection = connect(None, PodDestination::Loopback(port)).await.unwrap();
        relay(connection, &StreamClient(output), input).await.unwrap();
        pod.await.unwrap();
        assert_eq!(from_node.recv().await, Some(frame(Frame::Stdout("hello".into()))));
        assert_eq!(from_node.recv().await, Some(frame(Frame::End(true))));
    }
}
