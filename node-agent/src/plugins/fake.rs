//! Helpers for fake plugins to listen and register.

use std::path::{Path, PathBuf};

use tokio::net::UnixListener;
use tokio::task::JoinHandle;
use tokio_stream::wrappers::UnixListenerStream;
use tonic::transport::Server;
use tonic::transport::server::Router;
use tonic::{Request, Response, Status};
use xebec_proto::plugin_registration::registration_server::{Registration, RegistrationServer};
use xebec_proto::plugin_registration::{InfoRequest, PluginInfo, RegistrationStatus, RegistrationStatusResponse};
use xebec_proto::task;

/// A server on a socket. Dropping it stops the server and removes the socket.
pub(crate) struct SocketServer {
    socket: PathBuf,
    server: JoinHandle<()>,
}

impl Drop for SocketServer {
    fn drop(&mut self) {
        self.server.abort();
        std::fs::remove_file(&self.socket).ok();
    }
}

/// Serves `router` on a socket.
pub(crate) fn serve(socket: &Path, router: Router) -> SocketServer {
    std::fs::create_dir_all(socket.parent().unwrap()).unwrap();
    let calls = UnixListenerStream::new(UnixListener::bind(socket).unwrap());
    let server = task::spawn(async move { router.serve_with_incoming(calls).await.expect("the server runs") });
    SocketServer { socket: socket.to_owned(), server }
}

/// Serves a plugin's registration socket.
pub(crate) fn serve_registration(socket: &Path, plugin: PluginInfo) -> SocketServer {
    serve(socket, Server::builder().add_service(registration_service(plugin)))
}

/// Returns a registration service that reports `plugin`.
pub(crate) fn registration_service(plugin: PluginInfo) -> RegistrationServer<FakeRegistration> {
    RegistrationServer::new(FakeRegistration(plugin))
}

pub(crate) struct FakeRegistration(PluginInfo);

#[tonic::async_trait]
impl Registration for FakeRegistration {
    async fn get_info(&self, _: Request<InfoRequest>) -> Result<Response<PluginInfo>, Status> {
        Ok(Response::new(self.0.clone()))
    }

    async fn notify_registration_status(
        &self,
        _: Request<RegistrationStatus>,
    ) -> Result<Response<RegistrationStatusResponse>, Status> {
        Ok(Response::new(RegistrationStatusResponse {}))
    }
}
