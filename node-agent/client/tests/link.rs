//! Tests the link against two fake masters over real TLS and gRPC, including a master that crashes and one that stops
//! responding.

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
use xebec_node_client::{Link, LinkConfig, Membership, NetworkUpdate, Work};
use xebec_proto::v1::network_change::Change;
use xebec_proto::v1::node_down::Message as Down;
use xebec_proto::v1::node_up::Message as Up;
use xebec_proto::v1::nodes_server::{Nodes, NodesServer};
use xebec_proto::v1::{
    FindImageRequest, FindImageResponse, MastersChanged, NetworkChange, NodeDown, NodeUp, OpenStream, PodAssigned,
    StreamFrame, SyncComplete, Welcome,
};

const TEST_TIMEOUT: Duration = Duration::from_secs(30);
type Frames<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// A message that a master received.
#[derive(Debug, PartialEq)]
enum MasterEvent {
    /// A session started.
    Hello,
    Heartbeat,
    Subscribe(u64),
    PodStatus(String),
    Stream(String),
}

/// Sends one pod, then a keepalive every second until it is silenced. Accepts streams only on connections without a
/// session, as if the certificate that the session started with were no longer valid.
#[derive(Clone)]
struct FakeService {
    welcome: Welcome,
    events: mpsc::UnboundedSender<MasterEvent>,
    silent: watch::Receiver<bool>,
    /// Triggers a request to open a stream.
    open: Arc<Notify>,
    /// Whether this connection has a session.
    has_session: Arc<AtomicBool>,
}

#[tonic::async_trait]
impl Nodes for FakeService {
    type SessionStream = Frames<NodeDown>;
    type StreamStream = Frames<StreamFrame>;

    async fn session(&self, request: Request<Streaming<NodeUp>>) -> Result<Response<Frames<NodeDown>>, Status> {
        self.has_session.store(true, Ordering::Relaxed);
        let (down, stream) = mpsc::channel(64);
        tokio::spawn(self.clone().run_session(request.into_inner(), down));
        Ok(Response::new(Box::pin(ReceiverStream::new(stream))))
    }

    async fn stream(&self, request: Request<Streaming<StreamFrame>>) -> Result<Response<Frames<StreamFrame>>, Status> {
        if self.has_session.load(Ordering::Relaxed) {
            return Err(Status::unauthenticated("Unauthorized"));
        }
        let first = request.into_inner().message().await?.unwrap_or_default();
        self.events.send(MasterEvent::Stream(first.stream_id)).ok();
        Ok(Response::new(Box::pin(tokio_stream::empty())))
    }

    async fn find_image(&self, _: Request<FindImageRequest>) -> Result<Response<FindImageResponse>, Status> {
        Ok(Response::new(FindImageResponse::default()))
    }
}

impl FakeService {
    async fn run_session(self, mut up: Streaming<NodeUp>, down: mpsc::Sender<Result<NodeDown, Status>>) {
        let masters = self.welcome.masters.clone();
        let send = async |message| down.send(Ok(NodeDown { message: Some(message) })).await.is_ok();
        send(Down::Welcome(self.welcome.clone())).await;
        let mut tick = tokio::time::interval(Duration::from_secs(1));
        loop {
            let message = tokio::select! {
                message = up.message() => message,
                _ = tick.tick() => {
                    let alive = Down::MastersChanged(MastersChanged { masters: masters.clone() });
                    if !*self.silent.borrow() && !send(alive).await {
                        return;
                    }
                    continue;
                }
                () = self.open.notified() => {
                    send(Down::OpenStream(OpenStream { stream_id: "s1".into(), ..Default::default() })).await;
                    continue;
                }
            };
            let Ok(Some(NodeUp { message: Some(message) })) = message else { return };
            let Some(event) = self.to_event(message) else { continue };
            let answer = if matches!(event, MasterEvent::Subscribe(_)) { initial_sync() } else { Vec::new() };
            for message in answer {
                send(message).await;
            }
            self.events.send(event).ok();
        }
    }

    fn to_event(&self, message: Up) -> Option<MasterEvent> {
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

fn initial_sync() -> Vec<Down> {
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

/// A fake master. Aborting its task closes its connections, as killing a process does.
struct FakeMaster {
    events: mpsc::UnboundedReceiver<MasterEvent>,
    silent: watch::Sender<bool>,
    open: Arc<Notify>,
    task: JoinHandle<()>,
}

impl FakeMaster {
    fn start(listener: TcpListener, tls: TlsAcceptor, welcome: Welcome) -> FakeMaster {
        let (sender, event) = mpsc::unbounded_channel();
        let (silent, receiver) = watch::channel(false);
        let open = Arc::new(Notify::new());
        let service =
            FakeService { welcome, events: sender, silent: receiver, open: open.clone(), has_session: Arc::default() };
        FakeMaster { events: event, silent, open, task: tokio::spawn(serve(listener, tls, service)) }
    }

    async fn wait_for(&mut self, predicate: impl Fn(&MasterEvent) -> bool) -> MasterEvent {
        let receiving = async {
            let mut event = self.events.recv().await;
            while event.as_ref().is_some_and(|event| !predicate(event)) {
                event = self.events.recv().await;
            }
            event.expect("the master is running")
        };
        tokio::time::timeout(TEST_TIMEOUT, receiving).await.expect("the master receives the expected message in time")
    }
}

async fn serve(listener: TcpListener, tls: TlsAcceptor, service: FakeService) {
    let mut connections = tokio::task::JoinSet::new();
    loop {
        let (tcp, _) = listener.accept().await.unwrap();
        let service = FakeService { has_session: Arc::default(), ..service.clone() };
        let (tls, routes) = (tls.clone(), tonic::service::Routes::new(NodesServer::new(service)));
        connections.spawn(async move {
            let Ok(stream) = tls.accept(tcp).await else { return };
            let connection = hyper::server::conn::http2::Builder::new(TokioExecutor::new())
                .serve_connection(TokioIo::new(stream), TowerToHyperService::new(routes));
            // The agent sees the connection close either way.
            drop(connection.await);
        });
    }
}

struct Ca {
    issuer: CertifiedIssuer<'static, KeyPair>,
}

impl Ca {
    fn new() -> Ca {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Ca { issuer: CertifiedIssuer::self_signed(params, xebec_proto::key::generate().unwrap()).unwrap() }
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

    /// Writes the files that joining a cluster creates.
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

struct Fixture {
    link: Link,
    /// The master that the agent is subscribed to.
    first: FakeMaster,
    other: FakeMaster,
    _directory: tempfile::TempDir,
}

/// Returns a fixture whose masters do not specify a heartbeat interval, like older versions.
async fn fixture() -> Fixture {
    fixture_with_heartbeats(0).await
}

async fn fixture_with_heartbeats(millis: u32) -> Fixture {
    let (ca, directory) = (Ca::new(), tempfile::tempdir().unwrap());
    let listeners = [TcpListener::bind("127.0.0.1:0").await.unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap()];
    let addresses: Vec<String> = listeners.iter().map(|listener| listener.local_addr().unwrap().to_string()).collect();
    ca.save_membership(directory.path(), &addresses);
    let welcome = Welcome { masters: addresses, heartbeat_millis: millis, ..Welcome::default() };
    let [mut a, mut b] = listeners.map(|listener| FakeMaster::start(listener, ca.acceptor(), welcome.clone()));
    let config =
        LinkConfig { node_name: "n1".into(), data_dir: directory.path().to_owned(), servers: Vec::new(), token: None };
    let membership = Membership::establish(&config).await.unwrap();
    let link = Link::start(membership, &Node::default());
    let a_is_first = tokio::select! {
        _ = a.wait_for(|event| matches!(event, MasterEvent::Subscribe(_))) => true,
        _ = b.wait_for(|event| matches!(event, MasterEvent::Subscribe(_))) => false,
    };
    let (mut first, mut other) = if a_is_first { (a, b) } else { (b, a) };
    for master in [&mut first, &mut other] {
        master.wait_for(|event| *event == MasterEvent::Heartbeat).await;
    }
    Fixture { link, first, other, _directory: directory }
}

impl Fixture {
    /// Waits for a full sync: the pod, then the end marker.
    async fn wait_for_sync(&mut self) {
        let next = async |link: &mut Link| tokio::time::timeout(TEST_TIMEOUT, link.work.recv()).await.unwrap().unwrap();
        let work = next(&mut self.link).await;
        assert!(matches!(work, Work::Pod { revision: 7, .. }), "{work:?}");
        let work = next(&mut self.link).await;
        assert!(matches!(&work, Work::Synced { revision: 7, pods } if pods.contains("u1")), "{work:?}");
        assert!(matches!(self.link.network.recv().await, Some(NetworkUpdate::Resync)));
        assert!(matches!(self.link.network.recv().await, Some(NetworkUpdate::Change(_))));
    }
}

#[tokio::test]
async fn agent_fails_over_within_a_second_and_resends_status() {
    let mut fixture = fixture().await;
    fixture.wait_for_sync().await;
    fixture.link.uplink.pod_status("default", "a", "u1", &PodStatus::default());
    fixture.first.wait_for(|event| *event == MasterEvent::PodStatus("u1".into())).await;

    fixture.first.task.abort();
    let killed = Instant::now();
    let subscribe = fixture.other.wait_for(|event| matches!(event, MasterEvent::Subscribe(_))).await;
    assert_eq!(
        subscribe,
        MasterEvent::Subscribe(7),
        "the new master must be at least at the revision that the node has seen"
    );
    assert!(killed.elapsed() < Duration::from_secs(1), "{:?}", killed.elapsed());
    fixture.other.wait_for(|event| *event == MasterEvent::PodStatus("u1".into())).await;
    fixture.wait_for_sync().await;
}

#[tokio::test]
async fn heartbeats_follow_the_interval_set_by_the_master() {
    let started = Instant::now();
    let mut fixture = fixture_with_heartbeats(2_000).await;
    fixture.other.wait_for(|event| *event == MasterEvent::Heartbeat).await;
    // Heartbeats are aligned to 50 ms of the wall clock, so the second may be that much early.
    assert!(started.elapsed() >= Duration::from_millis(1_950), "{:?}", started.elapsed());
}

#[tokio::test]
async fn agent_fails_over_from_an_unresponsive_master() {
    let mut fixture = fixture().await;
    fixture.wait_for_sync().await;
    fixture.first.silent.send_replace(true);
    fixture.other.wait_for(|event| matches!(event, MasterEvent::Subscribe(_))).await;
    fixture.wait_for_sync().await;
}

#[tokio::test]
async fn sessions_are_kept_when_all_masters_are_unresponsive() {
    let Fixture { mut first, mut other, link, _directory } = fixture().await;
    for master in [&first, &other] {
        master.silent.send_replace(true);
    }
    tokio::time::sleep(Duration::from_secs(5)).await;
    for master in [&mut first, &mut other] {
        let event: Vec<MasterEvent> = std::iter::from_fn(|| master.events.try_recv().ok()).collect();
        assert!(event.len() >= 3 && event.iter().all(|event| *event == MasterEvent::Heartbeat), "{event:?}");
    }
    drop(link);
}

#[tokio::test]
async fn resubscribing_agent_gets_a_full_sync_from_another_master() {
    let mut fixture = fixture().await;
    fixture.wait_for_sync().await;
    fixture.link.uplink.resubscribe();
    fixture.other.wait_for(|event| matches!(event, MasterEvent::Subscribe(_))).await;
    fixture.wait_for_sync().await;
}

#[tokio::test]
async fn stream_opens_after_the_session_certificate_becomes_invalid() {
    let mut fixture = fixture().await;
    fixture.wait_for_sync().await;
    fixture.first.open.notify_one();
    let work = tokio::time::timeout(TEST_TIMEOUT, fixture.link.work.recv()).await.unwrap();
    let Some(Work::OpenStream(_, dialer)) = work else { panic!("{work:?}") };
    dialer.dial().await.unwrap();
    fixture.first.wait_for(|event| *event == MasterEvent::Stream("s1".into())).await;
}

#[tokio::test]
async fn missing_join_token_error_names_the_flag() {
    let directory = tempfile::tempdir().unwrap();
    let config =
        LinkConfig { node_name: "n1".into(), data_dir: directory.path().to_owned(), servers: Vec::new(), token: None };
    let error = Membership::establish(&config).await.err().unwrap();
    assert!(error.to_string().contains("--token"), "{error}");
}

/// Returns a member of cluster `c` and masters that all share one CA. Each lineage is a master's cluster ID followed by
/// the IDs that it supersedes.
async fn member_with_masters(data_dir: &Path, lineages: &[&[&str]]) -> (Membership, Vec<FakeMaster>) {
    let (ca, mut listeners) = (Ca::new(), Vec::new());
    for _ in lineages {
        listeners.push(TcpListener::bind("127.0.0.1:0").await.unwrap());
    }
    let addresses: Vec<String> = listeners.iter().map(|listener| listener.local_addr().unwrap().to_string()).collect();
    ca.save_membership(data_dir, &addresses);
    std::fs::write(data_dir.join("pki/cluster-id"), "c\n").unwrap();
    let start = |(listener, lineage): (TcpListener, &&[&str])| {
        let (cluster_id, supersedes) =
            (lineage[0].to_owned(), lineage[1..].iter().map(|id| (*id).to_owned()).collect());
        let welcome = Welcome { cluster_id, supersedes, masters: addresses.clone(), ..Welcome::default() };
        FakeMaster::start(listener, ca.acceptor(), welcome)
    };
    let masters = listeners.into_iter().zip(lineages).map(start).collect();
    let config = LinkConfig { node_name: "n1".into(), data_dir: data_dir.to_owned(), servers: Vec::new(), token: None };
    (Membership::establish(&config).await.unwrap(), masters)
}

#[tokio::test]
async fn agent_ignores_other_clusters_and_follows_a_successor_only_after_its_own_is_gone() {
    let directory = tempfile::tempdir().unwrap();
    let (membership, mut masters) = member_with_masters(directory.path(), &[&["c"], &["new", "c"], &["other"]]).await;
    let _link = Link::start(membership, &Node::default());
    masters[0].wait_for(|event| matches!(event, MasterEvent::Subscribe(_))).await;
    for master in &mut masters[1..] {
        for _ in 0..2 {
            assert_eq!(master.wait_for(|_| true).await, MasterEvent::Hello, "the session ends after the welcome");
        }
    }
    masters[0].task.abort();
    masters[1].wait_for(|event| matches!(event, MasterEvent::Subscribe(_))).await;
    assert_eq!(std::fs::read_to_string(directory.path().join("pki/cluster-id")).unwrap(), "new\n");
    assert!(std::iter::from_fn(|| masters[2].events.try_recv().ok()).all(|event| event == MasterEvent::Hello));
}

#[tokio::test]
async fn heartbeats_go_on_while_the_agent_is_busy_and_stop_while_it_is_stalled() {
    let directory = tempfile::tempdir().unwrap();
    let (membership, mut masters) = member_with_masters(directory.path(), &[&["c"]]).await;
    // This runtime runs no task until it is driven, like an agent whose threads are all blocked.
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
        master.wait_for(|event| *event == MasterEvent::Heartbeat).await;
    }
    let silence = async { while tokio::time::timeout(Duration::from_secs(4), master.events.recv()).await.is_ok() {} };
    tokio::time::timeout(TEST_TIMEOUT, silence).await.expect("a stalled agent stops sending heartbeats");
    drop(resume);
    master.wait_for(|event| *event == MasterEvent::Heartbeat).await;
    drop(end);
}
