//! Sessions with fake masters that only implement image lookup.

use std::sync::Arc;

use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_stream::Empty;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::{Channel, Endpoint, Server};
use tonic::{Request, Response, Status, Streaming};
use xebec_proto::tls::provider;
use xebec_proto::v1::nodes_server::{Nodes, NodesServer};
use xebec_proto::v1::{FindImageRequest, FindImageResponse, ImageHolder, NodeDown, NodeUp, StreamFrame};

use super::dialer::Master;

/// A master that reports the given node as the holder of every image.
struct FakeMaster(&'static str);

#[tonic::async_trait]
impl Nodes for FakeMaster {
    type SessionStream = Empty<Result<NodeDown, Status>>;
    type StreamStream = Empty<Result<StreamFrame, Status>>;

    async fn session(&self, _: Request<Streaming<NodeUp>>) -> Result<Response<Self::SessionStream>, Status> {
        Err(Status::unavailable("the session is already established"))
    }

    async fn stream(&self, _: Request<Streaming<StreamFrame>>) -> Result<Response<Self::StreamStream>, Status> {
        Err(Status::unavailable("no stream was requested"))
    }

    async fn find_image(&self, _: Request<FindImageRequest>) -> Result<Response<FindImageResponse>, Status> {
        let holders = vec![ImageHolder { node: self.0.into(), ..Default::default() }];
        Ok(Response::new(FindImageResponse { holders, ..Default::default() }))
    }
}

/// Returns a session with a master that reports `node` as the holder of every image.
pub(crate) async fn session(node: &'static str) -> Arc<Master> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    let server = Server::builder().add_service(NodesServer::new(FakeMaster(node)));
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    session_over(Endpoint::from_shared(address).unwrap().connect().await.unwrap())
}

/// Returns a session over this connection. New connections fail, because nothing listens on the master's address.
pub(crate) fn session_over(channel: Channel) -> Arc<Master> {
    let tls = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().unwrap();
    let tls = tls.with_root_certificates(RootCertStore::empty()).with_no_client_auth();
    Arc::new(Master::new("127.0.0.1:1".parse().unwrap(), channel, watch::channel(Arc::new(tls)).1))
}
