//! Sessions with masters that know one thing.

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

/// A master that says of each image that this node has it.
struct Knowing(&'static str);

#[tonic::async_trait]
impl Nodes for Knowing {
    type SessionStream = Empty<Result<NodeDown, Status>>;
    type StreamStream = Empty<Result<StreamFrame, Status>>;

    async fn session(&self, _: Request<Streaming<NodeUp>>) -> Result<Response<Self::SessionStream>, Status> {
        Err(Status::unavailable("it stands already"))
    }

    async fn stream(&self, _: Request<Streaming<StreamFrame>>) -> Result<Response<Self::StreamStream>, Status> {
        Err(Status::unavailable("nobody has asked for one"))
    }

    async fn find_image(&self, _: Request<FindImageRequest>) -> Result<Response<FindImageResponse>, Status> {
        let holders = vec![ImageHolder { node: self.0.into(), ..Default::default() }];
        Ok(Response::new(FindImageResponse { holders, ..Default::default() }))
    }
}

/// A session with a master that names this node.
pub(super) async fn session(node: &'static str) -> Arc<Master> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    let server = Server::builder().add_service(NodesServer::new(Knowing(node)));
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    over(Endpoint::from_shared(address).unwrap().connect().await.unwrap())
}

/// A session over this connection. No other can be made: nobody listens where the master would be dialled.
pub(super) fn over(channel: Channel) -> Arc<Master> {
    let tls = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().unwrap();
    let tls = tls.with_root_certificates(RootCertStore::empty()).with_no_client_auth();
    Arc::new(Master::new("127.0.0.1:1".parse().unwrap(), channel, watch::channel(Arc::new(tls)).1))
}
