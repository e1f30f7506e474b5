//! A fake node agent without containers. It holds a normal session, and its pods' ports are backed by servers in the
//! test process.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rustls::ClientConfig;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use xebec_control_plane::server::Master;
use xebec_proto::dial::dial;
use xebec_proto::endpoint::Endpoint;
use xebec_proto::join::{JoinIdentity, join, renew};
use xebec_proto::tls::{
    ClientIdentity, certificates, client_config, fingerprint, fingerprint_of_all, issuer_fingerprint,
};
use xebec_proto::v1::nodes_client::NodesClient;
use xebec_proto::v1::open_stream::Kind;
use xebec_proto::v1::stream_frame::Frame;
use xebec_proto::v1::{
    Heartbeat, Hello, NodeCertificate, NodeDown, NodeUp, OpenStream, Role, StreamFrame, Subscribe, TrustedAuthorities,
    node_down, node_up,
};
use xebec_proto::validity::Validity;

use crate::support::*;

/// Maps a pod name and port to the loopback port that backs it.
pub(crate) type Ports = BTreeMap<(String, u32), u16>;

/// A fake node agent. Dropping it ends its session.
pub(crate) struct FakeNode {
    /// The TLS configuration that authenticates as this node.
    pub(crate) tls: Arc<ClientConfig>,
    tasks: Vec<JoinHandle<()>>,
}

impl Drop for FakeNode {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

impl FakeNode {
    /// Joins the master's cluster and starts a session.
    pub(crate) async fn join(master: &Master, name: &str, ports: Ports) -> FakeNode {
        let token = token(&master.join_commands().unwrap().agent);
        let applicant = JoinIdentity { role: Role::Agent, name: name.into(), addresses: vec!["127.0.0.1".into()] };
        let joined = join(&endpoint(master), &token, &applicant, TIMEOUT).await.unwrap();
        let identity = ClientIdentity::from_pem(joined.client.chain.as_bytes(), joined.client.key.as_bytes()).unwrap();
        let tls = client_config(joined.response.serving_ca.as_bytes(), Some(identity)).unwrap();
        let mut client = NodesClient::new(dial(&endpoint(master), tls.clone(), TIMEOUT).await.unwrap());
        let (up, messages) = mpsc::channel(8);
        up.send(up_message(node_up::Message::Hello(hello(name)))).await.unwrap();
        let session = client.session(ReceiverStream::new(messages)).await.unwrap().into_inner();
        up.send(up_message(node_up::Message::Subscribe(Subscribe::default()))).await.unwrap();
        let (current, certificate_rx) = watch::channel(certificate(&joined.client.chain));
        let renewal = Renewal { endpoint: endpoint(master), tls: tls.clone(), name: name.into(), current };
        let tasks = vec![
            tokio::spawn(send_heartbeats(up, certificate_rx)),
            tokio::spawn(handle_messages(session, client, ports, renewal)),
        ];
        FakeNode { tls, tasks }
    }
}

pub(crate) fn up_message(message: node_up::Message) -> NodeUp {
    NodeUp { message: Some(message) }
}

pub(crate) fn hello(name: &str) -> Hello {
    let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}});
    Hello {
        node_name: name.into(),
        node_json: node.to_string().into(),
        agent_version: "test".into(),
        takes_heartbeat_interval: false,
    }
}

/// The state needed to renew the node's certificate and to pass the new one to the heartbeat task.
struct Renewal {
    endpoint: Endpoint,
    tls: Arc<ClientConfig>,
    name: String,
    current: watch::Sender<NodeCertificate>,
}

impl Renewal {
    async fn renew(&self) {
        let renewed = renew(&self.endpoint, self.tls.clone(), &self.name, TIMEOUT).await.unwrap();
        let trusted_sha256 = self.current.borrow().trusted_sha256.clone();
        self.current.send_replace(NodeCertificate { trusted_sha256, ..certificate(&renewed.chain) });
    }

    /// Applies a trust bundle update as an agent does, except that connections keep their original TLS configuration.
    async fn update_trust(&self, bundle: TrustedAuthorities) {
        let trusted = fingerprint_of_all(&certificates(bundle.serving_ca.as_bytes()).unwrap());
        self.current.send_modify(|held| held.trusted_sha256 = trusted.to_vec().into());
        let signer = self.current.borrow().authority_sha256.clone();
        if bundle.outgoing_sha256.contains(&signer) {
            self.renew().await;
        }
    }
}

fn certificate(chain: &str) -> NodeCertificate {
    let leaf = &certificates(chain.as_bytes()).unwrap()[0];
    let Validity { from, until } = Validity::of(leaf).unwrap();
    NodeCertificate {
        valid_from: from,
        valid_until: until,
        sha256: fingerprint(leaf).to_vec().into(),
        authority_sha256: issuer_fingerprint(chain.as_bytes()).unwrap().to_vec().into(),
        ..Default::default()
    }
}

async fn send_heartbeats(up: mpsc::Sender<NodeUp>, current: watch::Receiver<NodeCertificate>) {
    let conditions = json!([{"type": "Ready", "status": "True"}]).to_string();
    for sequence in 0.. {
        let conditions_json = if sequence == 0 { conditions.clone().into() } else { Vec::new().into() };
        let certificate = Some(current.borrow().clone());
        let heartbeat = Heartbeat { sequence, conditions_json, certificate, ..Default::default() };
        if up.send(up_message(node_up::Message::Heartbeat(heartbeat))).await.is_err() {
            return;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

async fn handle_messages(
    mut session: tonic::Streaming<NodeDown>,
    client: NodesClient<Channel>,
    ports: Ports,
    renewal: Renewal,
) {
    while let Ok(Some(down)) = session.message().await {
        match down.message {
            Some(node_down::Message::OpenStream(open)) => {
                tokio::spawn(serve_stream(open, client.clone(), ports.clone()));
            }
            Some(node_down::Message::RenewCertificate(_)) => renewal.renew().await,
            Some(node_down::Message::TrustedAuthorities(bundle)) => renewal.update_trust(bundle).await,
            _ => {}
        }
    }
}

fn stream_frame(frame: Frame) -> StreamFrame {
    StreamFrame { stream_id: String::new(), frame: Some(frame) }
}

async fn serve_stream(open: OpenStream, mut client: NodesClient<Channel>, ports: Ports) {
    let (up, frames) = mpsc::channel(8);
    up.send(StreamFrame { stream_id: open.stream_id, frame: None }).await.unwrap();
    let mut down = match client.stream(ReceiverStream::new(frames)).await {
        // The master resent its request, and accepted the other dial.
        Err(status) if status.code() == tonic::Code::NotFound => return,
        dialled => dialled.unwrap().into_inner(),
    };
    let Some(Kind::Dial(dial)) = open.kind else { panic!("the fake node supports only dial streams") };
    let connected = match ports.get(&(open.pod, dial.port)) {
        Some(port) => TcpStream::connect(("127.0.0.1", *port)).await.map_err(|error| error.to_string()),
        None => Err("connection refused".to_owned()),
    };
    let stream = match connected {
        Ok(stream) => stream,
        Err(reason) => {
            let error_json = xebec_model::Status::bad_request(reason).to_json().to_string();
            return drop(up.send(stream_frame(Frame::ErrorJson(error_json.into()))).await);
        }
    };
    drop(up.send(stream_frame(Frame::Stdout(bytes::Bytes::new()))).await);
    let (mut reader, mut writer) = stream.into_split();
    let stdin_task = tokio::spawn(async move {
        while let Ok(Some(frame)) = down.message().await {
            match frame.frame {
                Some(Frame::Stdin(bytes)) => drop(writer.write_all(&bytes).await),
                _ => drop(writer.shutdown().await),
            }
        }
    });
    let mut buffer = vec![0; 16 * 1024];
    while let Ok(count @ 1..) = reader.read(&mut buffer).await {
        if up.send(stream_frame(Frame::Stdout(bytes::Bytes::copy_from_slice(&buffer[..count])))).await.is_err() {
            break;
        }
    }
    drop(up.send(stream_frame(Frame::End(true))).await);
    stdin_task.abort();
}
