//! Runs probes and lifecycle hooks: HTTP and TCP against the pod's address, and commands in the container.

mod exec;
mod grpc;
mod http;
mod tcp;

use std::fmt::Display;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Container, ExecAction, HTTPGetAction, LifecycleHandler, Probe, TCPSocketAction};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

pub use crate::compat::deprecated_probes_aliases::*;
use crate::containerd::Runtime;

/// The container that a probe or hook runs against.
#[derive(Clone)]
pub struct ProbeTarget {
    pub runtime: Arc<dyn Runtime>,
    /// The ID of the container instance.
    pub id: String,
    pub container: Container,
    /// The pod's address.
    pub address: IpAddr,
}

/// A failed probe or hook. The messages are shown to users.
#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    #[error("timed out after {0:?}")]
    Timeout(Duration),
    /// The connection failed.
    #[error("dial {address}: {source}")]
    Connect {
        address: String,
        #[source]
        source: std::io::Error,
    },
    /// The HTTP request failed.
    #[error("Get \"{url}\": {source}")]
    Http {
        url: String,
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The HTTP status is not a success.
    #[error("HTTP probe failed with statuscode: {0}")]
    Status(u16),
    /// The gRPC call failed.
    #[error("failed to query the gRPC health service at {address}")]
    Grpc {
        address: String,
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The gRPC service is not serving.
    #[error("service unhealthy (responded with {0})")]
    Unhealthy(&'static str),
    /// The command failed.
    #[error("command exited with {code}: {output}")]
    Command {
        code: i32,
        /// The start of its output.
        output: String,
    },
    /// The runtime became unavailable while the command was running.
    #[error("lost the connection to containerd while the command was running")]
    Lost,
    /// The command could not be run.
    #[error("cannot run the command")]
    Runtime(#[from] crate::containerd::RuntimeError),
    /// The container has no such port.
    #[error("couldn't find port {0}")]
    Port(String),
    /// This node does not support the handler type.
    #[error("{0} handlers are not supported by this node")]
    Unsupported(&'static str),
}

/// Runs a probe once. A successful probe may return a warning.
pub async fn run_probe(target: &ProbeTarget, probe: &Probe) -> Result<Option<String>, ProbeError> {
    let timeout = xebec_node_plan::container::probe::timeout(probe);
    let result = async {
        if let Some(action) = &probe.exec {
            return run(target, action).await.map(|()| None);
        }
        if let Some(action) = &probe.http_get {
            return evaluate_response(&get(target, action).await?);
        }
        if let Some(action) = &probe.grpc {
            return grpc::check(&target.address.to_string(), action).await.map(|()| None);
        }
        if let Some(action) = &probe.tcp_socket {
            return connect(target, action).await.map(|()| None);
        }
        Err(ProbeError::Unsupported("empty"))
    };
    tokio::time::timeout(timeout, result).await.unwrap_or(Err(ProbeError::Timeout(timeout)))
}

/// Evaluates an HTTP response. A redirect to another host does not show the container's health, so it is a success with
/// a warning.
fn evaluate_response(response: &http::ProbeResponse) -> Result<Option<String>, ProbeError> {
    match response.status {
        200..300 => Ok(None),
        300..400 => Ok(Some(format!("Probe terminated redirects, Response body: {}", response.body.trim_end()))),
        status => Err(ProbeError::Status(status)),
    }
}

/// Runs a lifecycle hook. For HTTP, any response counts as a success.
pub async fn run_hook(target: &ProbeTarget, handler: &LifecycleHandler, timeout: Duration) -> Result<(), ProbeError> {
    let result = async {
        if let Some(action) = &handler.exec {
            return run(target, action).await;
        }
        if let Some(action) = &handler.http_get {
            return get(target, action).await.map(|_| ());
        }
        if let Some(action) = &handler.sleep {
            tokio::time::sleep(Duration::from_secs(u64::try_from(action.seconds).unwrap_or(0))).await;
            return Ok(());
        }
        Err(ProbeError::Unsupported(if handler.tcp_socket.is_some() { "tcpSocket" } else { "empty" }))
    };
    tokio::time::timeout(timeout, result).await.unwrap_or(Err(ProbeError::Timeout(timeout)))
}

async fn run(target: &ProbeTarget, action: &ExecAction) -> Result<(), ProbeError> {
    exec::run(target.runtime.as_ref(), &target.id, action.command.clone().unwrap_or_default()).await
}

async fn get(target: &ProbeTarget, action: &HTTPGetAction) -> Result<http::ProbeResponse, ProbeError> {
    let host = action.host.clone().filter(|host| !host.is_empty()).unwrap_or_else(|| target.address.to_string());
    http::get(&host, port(target, &action.port)?, action).await
}

async fn connect(target: &ProbeTarget, action: &TCPSocketAction) -> Result<(), ProbeError> {
    let host = action.host.clone().filter(|host| !host.is_empty()).unwrap_or_else(|| target.address.to_string());
    tcp::connect(&host, port(target, &action.port)?).await.map(|_| ())
}

/// Formats a host and port, with an IPv6 address in brackets.
fn authority(host: &str, port: impl Display) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Resolves a port given by number or by its name in the container.
fn port(target: &ProbeTarget, port: &IntOrString) -> Result<u16, ProbeError> {
    let invalid = || ProbeError::Port(format!("{port:?}"));
    let number = match port {
        IntOrString::Int(number) => *number,
        IntOrString::String(name) => {
            let mut ports = target.container.ports.iter().flatten();
            let named = ports.find(|port| port.name.as_ref() == Some(name)).map(|port| port.container_port);
            named.or_else(|| name.parse().ok()).ok_or_else(invalid)?
        }
    };
    u16::try_from(number).map_err(|_| invalid())
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio::task::JoinHandle;

    use super::*;
    use crate::containerd::fake::FakeRuntime;

    /// Starts a server that sends each client the next of these responses, and returns its port.
    async fn server(responses: Vec<String>) -> (JoinHandle<()>, u16) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let serve = async move {
            for response in responses {
                let (mut stream, _) = listener.accept().await.unwrap();
                assert!(stream.read(&mut [0; 1024]).await.unwrap() > 0);
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        };
        (tokio::spawn(serve), port)
    }

    fn target() -> ProbeTarget {
        ProbeTarget {
            runtime: Arc::new(FakeRuntime::new(&[])),
            id: String::new(),
            container: Container::default(),
            address: [127, 0, 0, 1].into(),
        }
    }

    #[tokio::test]
    async fn redirect_to_another_host_succeeds_with_a_warning() {
        let found = "<a href=\"http://login.invalid/\">Found</a>.\n\n";
        let redirect = |body: &str| {
            let length = body.len();
            format!("HTTP/1.1 302 Found\r\nlocation: http://login.invalid/\r\ncontent-length: {length}\r\n\r\n{body}")
        };
        let long = "x".repeat(20_000);
        let (server, port) = server(vec![redirect(found), redirect(&long), redirect("")]).await;
        let probe = from_value(json!({"httpGet": {"port": port}, "timeoutSeconds": 60})).unwrap();
        for body in [found.trim_end(), &long[..10 * 1024], ""] {
            let warning = run_probe(&target(), &probe).await.unwrap();
            assert_eq!(warning, Some(format!("Probe terminated redirects, Response body: {body}")));
        }
        server.await.unwrap();
    }

    #[tokio::test]
    async fn http_hook_accepts_any_status_but_a_probe_does_not() {
        let missing = "HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n".to_owned();
        let (server, port) = server(vec![missing.clone(), missing]).await;
        let target = target();
        let spec = json!({"httpGet": {"port": port}, "timeoutSeconds": 60});
        let (handler, probe) = (from_value(spec.clone()).unwrap(), from_value(spec).unwrap());
        assert!(run_hook(&target, &handler, Duration::from_secs(60)).await.is_ok());
        let response = run_probe(&target, &probe).await;
        assert!(matches!(response, Err(ProbeError::Status(404))), "{response:?}");
        server.await.unwrap();
    }

    #[tokio::test]
    async fn tcp_socket_hook_is_unsupported() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let handler = from_value(json!({"tcpSocket": {"port": port}})).unwrap();
        let error = run_hook(&target(), &handler, Duration::from_secs(60)).await.unwrap_err();
        assert_eq!(error.to_string(), "tcpSocket handlers are not supported by this node");
    }
}
