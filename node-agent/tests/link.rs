//! The link against two small masters over real TLS and gRPC: one that dies, one that falls silent.

#![allow(clippy::unwrap_used, reason = "a test")]

use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures::Stream;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::service::TowerToHyperService;
use k8s_openapi::api::core::v1::{Node, PodStatus};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::pki_types::PrivateKeyDer;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};
use xebec_node_agent::link::{Link, LinkConfig, Membership, NetworkUpdate, Work};
use xebec_proto::v1::network_change::Change;
use xebec_proto::v1::node_down::Message as Down;
use xebec_proto::v1::node_up::Message as Up;
use xebec_proto::v1::nodes_server::{Nodes, NodesServer};
use xebec_proto::v1::{
    FindImageRequest, FindImageResponse, MastersChanged, NetworkChange, NodeDown, NodeUp, OpenStream, PodAssigned,
    StreamFrame, SyncComplete, Welcome,
};

const PATIENCE: Duration = Duration::from_secs(30);
type Frames<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// What a master heard.
#[derive(Debug, PartialEq)]
enum MasterEvent {
    /// A session begins.
    Hello,
    Heartbeat,
    Subscribe(u64),
    PodStatus(String),
    Stream(String),
}

/// Sends one pod, and says each second that it lives, until it is told to be silent. It takes streams on connections without a session
/// only, as if the certificate that the sessions began with were good no more.
#[derive(Clone)]
struct Service {
    welcome: Welcome,
    heard: mpsc::UnboundedSender<MasterEvent>,
    silent: watch::Receiver<bool>,
    /// Has it ask for a stream.
    open: Arc<Notify>,
    /// Whether there is a session on this connection.
    has_session: Arc<AtomicBool>,
}

#[tonic::async_trait]
impl Nodes for Service {
    type SessionStream = Frames<NodeDown>;
    type StreamStream = Frames<StreamFrame>;

    async fn session(&self, request: Request<Streaming<NodeUp>>) -> Result<Response<Frames<NodeDown>>, Status> {
        self.has_session.store(true, Ordering::Relaxed);
        let (down, stream) = mpsc::channel(64);
        tokio::spawn(self.clone().talk(request.into_inner(), down));
        Ok(Response::new(Box::pin(ReceiverStream::new(stream))))
    }

    async fn stream(&self, request: Request<Streaming<StreamFrame>>) -> Result<Response<Frames<StreamFrame>>, Status> {
        if self.has_session.load(Ordering::Relaxed) {
            return Err(Status::unauthenticated("Unauthorized"));
        }
        let first = request.into_inner().message().await?.unwrap_or_default();
        self.heard.send(MasterEvent::Stream(first.stream_id)).ok();
        Ok(Response::new(Box::pin(tokio_stream::empty())))
    }

    async fn find_image(&self, _: Request<FindImageRequest>) -> Result<Response<FindImageResponse>, Status> {
        Ok(Response::new(FindImageResponse::default()))
    }
}

impl Service {
    async fn talk(self, mut up: Streaming<NodeUp>, down: mpsc::Sender<Result<NodeDown, Status>>) {
        let masters = self.welcome.masters.clone();
        let say = async |message| down.send(Ok(NodeDown { message: Some(message) })).await.is_ok();
        say(Down::Welcome(self.welcome.clone())).await;
        let mut tick = tokio::time::interval(Duration::from_secs(1));
        loop {
            let message = tokio::select! {
                message = up.message() => message,
                _ = tick.tick() => {
                    let alive = Down::MastersChanged(MastersChanged { masters: masters.clone() });
                    if !*self.silent.borrow() && !say(alive).await {
                        return;
                    }
                    continue;
                }
                () = self.open.notified() => {
                    say(Down::OpenStream(OpenStream { stream_id: "s1".into(), ..Default::default() })).await;
                    continue;
                }
            };
            let Ok(Some(NodeUp { message: Some(message) })) = message else { return };
            let Some(heard) = self.hear(message) else { continue };
            let answer = if matches!(heard, MasterEvent::Subscribe(_)) { state() } else { Vec::new() };
            for message in answer {
                say(message).await;
            }
            self.heard.send(heard).ok();
        }
    }

    fn hear(&self, message: Up) -> Option<MasterEvent> {
        match message {
            Up::Hello(_) => Some(MasterEvent::Hello),
            Up::Heartbeat(_) => Some(MasterEvent::Heartbeat),
            Up::Subscribe(subscribe) if subscribe.takes_endpoints_change => {
                Some(MasterEvent::Subscribe(subscribe.last_revision))
            }
            Up::PodStatus(status) => Some(MasterEvent::PodStatus(status.uid)),
            _ => None,
        }
    }
}

fn state() -> Vec<Down> {
    let pod = json!({"metadata": {"name": "a", "namespace": "default", "uid": "u1"}});
    let complete = NetworkChange { generation: 7, change: Some(Change::SnapshotComplete(true)) };
    vec![
        Down::PodAssigned(PodAssigned {
            revision: 7,
            pod_json: pod.to_string().into(),
            references: Vec::new(),
            volumes: Vec::new(),
            runtime_handler: None,
            means_other_nodes: false,
            device_claims: Vec::new(),
        }),
        Down::NetworkChange(complete),
        Down::SyncComplete(SyncComplete { revision: 7 }),
    ]
}

/// A master's process. Aborting its task closes its connections, as a kill does.
struct Master {
    heard: mpsc::UnboundedReceiver<MasterEvent>,
    silent: watch::Sender<bool>,
    open: Arc<Notify>,
    task: JoinHandle<()>,
}

impl Master {
    fn start(listener: TcpListener, tls: TlsAcceptor, welcome: Welcome) -> Master {
        let (sender, heard) = mpsc::unbounded_channel();
        let (silent, receiver) = watch::channel(false);
        let open = Arc::new(Notify::new());
        let service =
            Service { welcome, heard: sender, silent: receiver, open: open.clone(), has_session: Arc::default() };
        Master { heard, silent, open, task: tokio::spawn(serve(listener, tls, service)) }
    }

    async fn hears(&mut self, wanted: impl Fn(&MasterEvent) -> bool) -> MasterEvent {
        let hearing = async {
            let mut heard = self.heard.recv().await;
            while heard.as_ref().is_some_and(|heard| !wanted(heard)) {
                heard = self.heard.recv().await;
            }
            heard.expect("the master lives")
        };
        tokio::time::timeout(PATIENCE, hearing).await.expect("the master did not hear it")
    }
}

async fn serve(listener: TcpListener, tls: TlsAcceptor, service: Service) {
    let mut connections = tokio::task::JoinSet::new();
    loop {
        let (tcp, _) = listener.accept().await.unwrap();
        let service = Service { has_session: Arc::default(), ..service.clone() };
        let (tls, routes) = (tls.clone(), tonic::service::Routes::new(NodesServer::new(service)));
        connections.spawn(async move {
            let Ok(stream) = tls.accept(tcp).await else { return };
            let connection = hyper::server::conn::http2::Builder::new(TokioExecutor::new())
                .serve_connection(TokioIo::new(stream), TowerToHyperService::new(routes));
            // The agent sees the same end of it.
            drop(connection.await);
        });
    }
}

struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
}

impl Authority {
    fn new() -> Authority {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Authority { issuer: CertifiedIssuer::self_signed(params, xebec_proto::key::generate().unwrap()).unwrap() }
    }

    fn certificate(&self) -> (rcgen::Certificate, KeyPair) {
        let key = xebec_proto::key::generate().unwrap();
        let params = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
        (params.signed_by(&key, &self.issuer).unwrap(), key)
    }

    fn acceptor(&self) -> TlsAcceptor {
        let (certificate, key) = self.certificate();
        let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
        let mut config = rustls::ServerConfig::builder_with_provider(xebec_proto::tls::provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate.der().clone()], key)
            .unwrap();
        config.alpn_protocols = vec![b"h2".to_vec()];
        TlsAcceptor::from(Arc::new(config))
    }

    /// What a join leaves behind.
    fn save_membership(&self, data_dir: &Path, masters: &[String]) {
        let pki = data_dir.join("pki");
        std::fs::create_dir_all(&pki).unwrap();
        let (certificate, key) = self.certificate();
        let cluster = json!({"nodeName": "n1", "clusterId": "c", "clusterCidr": "10.42.0.0/16",
            "serviceCidr": "10.43.0.0/16", "masters": masters});
        std::fs::write(pki.join("node.pem"), certificate.pem() + &key.serialize_pem()).unwrap();
        std::fs::write(pki.join("serving-ca.crt"), self.issuer.pem()).unwrap();
        std::fs::write(pki.join("cluster.json"), cluster.to_string()).unwrap();
    }
}

struct World {
    link: Link,
    /// The one that work comes from.
    first: Master,
    other: Master,
    _directory: tempfile::TempDir,
}

/// Of masters that say nothing of heartbeats, as older ones do.
async fn world() -> World {
    world_with_heartbeats(0).await
}

async fn world_with_heartbeats(millis: u32) -> World {
    let (authority, directory) = (Authority::new(), tempfile::tempdir().unwrap());
    let listeners = [TcpListener::bind("127.0.0.1:0").await.unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap()];
    let addresses: Vec<String> = listeners.iter().map(|listener| listener.local_addr().unwrap().to_string()).collect();
    authority.save_membership(directory.path(), &addresses);
    let welcome = Welcome { masters: addresses, heartbeat_millis: millis, ..Welcome::default() };
    let [mut a, mut b] = listeners.map(|listener| Master::start(listener, authority.acceptor(), welcome.clone()));
    let config =
        LinkConfig { node_name: "n1".into(), data_dir: directory.path().to_owned(), servers: Vec::new(), token: None };
    let membership = Membership::establish(&config).await.unwrap();
    let link = Link::start(membership, &Node::default());
    let a_is_first = tokio::select! {
        _ = a.hears(|heard| matches!(heard, MasterEvent::Subscribe(_))) => true,
        _ = b.hears(|heard| matches!(heard, MasterEvent::Subscribe(_))) => false,
    };
    let (mut first, mut other) = if a_is_first { (a, b) } else { (b, a) };
    for master in [&mut first, &mut other] {
        master.hears(|heard| *heard == MasterEvent::Heartbeat).await;
    }
    World { link, first, other, _directory: directory }
}

impl World {
    /// A whole state: the pod, then its end.
    async fn synced(&mut self) {
        let next = async |link: &mut Link| tokio::time::timeout(PATIENCE, link.work.recv()).await.unwrap().unwrap();
        let work = next(&mut self.link).await;
        assert!(matches!(work, Work::Pod { revision: 7, .. }), "{work:?}");
        let work = next(&mut self.link).await;
        assert!(matches!(&work, Work::Synced { revision: 7, pods } if pods.contains("u1")), "{work:?}");
        assert!(matches!(self.link.network.recv().await, Some(NetworkUpdate::Resync)));
        assert!(matches!(self.link.network.recv().await, Some(NetworkUpdate::Change(_))));
    }
}

#[tokio::test]
async fn a_killed_master_is_replaced_within_a_second_and_told_everything() {
    let mut world = world().await;
    world.synced().await;
    world.link.uplink.pod_status("default", "a", "u1", &PodStatus::default());
    world.first.hears(|heard| *heard == MasterEvent::PodStatus("u1".into())).await;

    world.first.task.abort();
    let killed = Instant::now();
    let subscribe = world.other.hears(|heard| matches!(heard, MasterEvent::Subscribe(_))).await;
    assert_eq!(subscribe, MasterEvent::Subscribe(7), "it must know at least what this node has seen");
    assert!(killed.elapsed() < Duration::from_secs(1), "{:?}", killed.elapsed());
    world.other.hears(|heard| *heard == MasterEvent::PodStatus("u1".into())).await;
    world.synced().await;
}

#[tokio::test]
async fn heartbeats_come_no_more_often_than_the_master_asks() {
    let begin = Instant::now();
    let mut world = world_with_heartbeats(2_000).await;
    world.other.hears(|heard| *heard == MasterEvent::Heartbeat).await;
    assert!(begin.elapsed() >= Duration::from_secs(2), "{:?}", begin.elapsed());
}

#[tokio::test]
async fn a_silent_master_is_replaced() {
    let mut world = world().await;
    world.synced().await;
    world.first.silent.send_replace(true);
    world.other.hears(|heard| matches!(heard, MasterEvent::Subscribe(_))).await;
    world.synced().await;
}

#[tokio::test]
async fn masters_that_nobody_can_replace_keep_their_sessions_through_a_silence() {
    let World { mut first, mut other, link, _directory } = world().await;
    for master in [&first, &other] {
        master.silent.send_replace(true);
    }
    tokio::time::sleep(Duration::from_secs(5)).await;
    for master in [&mut first, &mut other] {
        let heard: Vec<MasterEvent> = std::iter::from_fn(|| master.heard.try_recv().ok()).collect();
        assert!(heard.len() >= 3 && heard.iter().all(|heard| *heard == MasterEvent::Heartbeat), "{heard:?}");
    }
    drop(link);
}

#[tokio::test]
async fn an_agent_that_is_out_of_step_is_told_everything_by_another_master() {
    let mut world = world().await;
    world.synced().await;
    world.link.uplink.resubscribe();
    world.other.hears(|heard| matches!(heard, MasterEvent::Subscribe(_))).await;
    world.synced().await;
}

#[tokio::test]
async fn a_stream_opens_though_the_sessions_certificate_is_good_no_more() {
    let mut world = world().await;
    world.synced().await;
    world.first.open.notify_one();
    let work = tokio::time::timeout(PATIENCE, world.link.work.recv()).await.unwrap();
    let Some(Work::OpenStream(_, dialer)) = work else { panic!("{work:?}") };
    dialer.dial().await.unwrap();
    world.first.hears(|heard| *heard == MasterEvent::Stream("s1".into())).await;
}

#[tokio::test]
async fn a_node_without_invitation_is_told_what_to_do() {
    let directory = tempfile::tempdir().unwrap();
    let config =
        LinkConfig { node_name: "n1".into(), data_dir: directory.path().to_owned(), servers: Vec::new(), token: None };
    let error = Membership::establish(&config).await.err().unwrap();
    assert!(error.to_string().contains("--token"), "{error}");
}

/// A member of cluster `c`, whose masters all have the same CA. Each is given by its cluster's id and the ids that this supersedes.
async fn member_with_masters(data_dir: &Path, lineages: &[&[&str]]) -> (Membership, Vec<Master>) {
    let (authority, mut listeners) = (Authority::new(), Vec::new());
    for _ in lineages {
        listeners.push(TcpListener::bind("127.0.0.1:0").await.unwrap());
    }
    let addresses: Vec<String> = listeners.iter().map(|listener| listener.local_addr().unwrap().to_string()).collect();
    authority.save_membership(data_dir, &addresses);
    std::fs::write(data_dir.join("pki/cluster-id"), "c\n").unwrap();
    let start = |(listener, lineage): (TcpListener, &&[&str])| {
        let (cluster_id, supersedes) =
            (lineage[0].to_owned(), lineage[1..].iter().map(|id| (*id).to_owned()).collect());
        let welcome = Welcome { cluster_id, supersedes, masters: addresses.clone(), ..Welcome::default() };
        Master::start(listener, authority.acceptor(), welcome)
    };
    let masters = listeners.into_iter().zip(lineages).map(start).collect();
    let config = LinkConfig { node_name: "n1".into(), data_dir: data_dir.to_owned(), servers: Vec::new(), token: None };
    (Membership::establish(&config).await.unwrap(), masters)
}

#[tokio::test]
async fn other_clusters_with_the_same_ca_give_no_work_and_a_successor_only_after_the_own_has_gone() {
    let directory = tempfile::tempdir().unwrap();
    let (membership, mut masters) = member_with_masters(directory.path(), &[&["c"], &["new", "c"], &["other"]]).await;
    let _link = Link::start(membership, &Node::default());
    masters[0].hears(|heard| matches!(heard, MasterEvent::Subscribe(_))).await;
    for master in &mut masters[1..] {
        for _ in 0..2 {
            assert_eq!(master.hears(|_| true).await, MasterEvent::Hello, "the session ends after the welcome");
        }
    }
    masters[0].task.abort();
    masters[1].hears(|heard| matches!(heard, MasterEvent::Subscribe(_))).await;
    assert_eq!(std::fs::read_to_string(directory.path().join("pki/cluster-id")).unwrap(), "new\n");
    assert!(std::iter::from_fn(|| masters[2].heard.try_recv().ok()).all(|heard| heard == MasterEvent::Hello));
}

#[tokio::test]
async fn heartbeats_go_on_while_the_agent_is_busy_and_stop_while_it_is_stalled() {
    let directory = tempfile::tempdir().unwrap();
    let (membership, mut masters) = member_with_masters(directory.path(), &[&["c"]]).await;
    // Runs no task unless it is driven, like an agent whose threads are all blocked.
    let agent = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let _link = {
        let _inside = agent.enter();
        Link::start(membership, &Node::default())
    };
    let (master, (end, ended)) = (&mut masters[0], tokio::sync::oneshot::channel::<()>());
    let (resume, resumed) = std::sync::mpsc::channel::<()>();
    std::thread::spawn(move || {
        resumed.recv().ok();
        agent.block_on(ended).ok();
    });
    for _ in 0..3 {
        master.hears(|heard| *heard == MasterEvent::Heartbeat).await;
    }
    let silence = async { while tokio::time::timeout(Duration::from_secs(4), master.heard.recv()).await.is_ok() {} };
    tokio::time::timeout(PATIENCE, silence).await.expect("a stalled agent falls silent");
    drop(resume);
    master.hears(|heard| *heard == MasterEvent::Heartbeat).await;
    drop(end);
}
