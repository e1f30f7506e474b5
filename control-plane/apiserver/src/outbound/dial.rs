//! Dials pods, Services and hosts.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use k8s_openapi::api::core::v1::ServiceSpec;
use tokio::net::TcpStream;
use tokio::time::Instant;
use xebec_kinds::kinds;
use xebec_model::Status;
use xebec_proto::dial::connect_any;
use xebec_proto::v1::{DialStream, OpenStream, open_stream};

use super::connection::FrameStream;
use super::endpoints::{self, EndpointAddress, PortRef};
use super::{Connection, DialError, NodeStreams};
use crate::cache::{Cache, keys};
use crate::environment::Environment;

/// Maximum number of a Service's endpoints to try, one after the other.
const MAX_ATTEMPTS: usize = 4;
/// Timeout per endpoint: just enough for a node to dial back and connect, so that time remains for another endpoint.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

/// A port of a Service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceRef {
    pub namespace: String,
    pub name: String,
    pub port: PortRef,
}

impl ServiceRef {
    fn qualified_name(&self) -> String {
        format!("{}/{}", self.namespace, self.name)
    }
}

/// Which backends of a Service may be dialed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AllowedBackends {
    /// Only pods, because the user who requests the connection may also control the Service.
    Pods,
    /// Also addresses listed in an EndpointSlice and the host of an ExternalName Service, unless they are loopback,
    /// link-local, multicast or unspecified.
    Anywhere,
}

/// The backends of a Service port.
enum ServiceBackend {
    Endpoints(Vec<EndpointAddress>),
    Host(String, u16),
}

/// Opens outbound connections. Clones share the same state.
#[derive(Clone)]
pub struct Dialer {
    cache: Arc<Cache>,
    environment: Arc<dyn Environment>,
    /// Weak to avoid a reference cycle: the node sessions hold the registry, whose webhooks hold a dialer.
    nodes: Arc<OnceLock<Weak<dyn NodeStreams>>>,
}

impl Dialer {
    /// Resolves pods and Services in `cache`. Pods are reachable only after `set_node_streams` is called.
    pub fn new(cache: Arc<Cache>, environment: Arc<dyn Environment>) -> Dialer {
        Dialer { cache, environment, nodes: Arc::default() }
    }

    /// Sets the node sessions through which pods are reached, for as long as another owner keeps them alive. Only the
    /// first call has an effect.
    pub fn set_node_streams(&self, nodes: &Arc<dyn NodeStreams>) {
        self.nodes.get_or_init(|| Arc::downgrade(nodes));
    }

    /// Connects to a port of a pod.
    pub async fn pod(
        &self,
        namespace: &str,
        name: &str,
        port: u16,
        deadline: Instant,
    ) -> Result<Connection, DialError> {
        self.pod_of_uid(namespace, (name, None), port, deadline).await
    }

    /// Connects to a ready endpoint of a Service port, trying others if one is unreachable.
    pub async fn service(
        &self,
        service: &ServiceRef,
        allowed: AllowedBackends,
        deadline: Instant,
    ) -> Result<Connection, DialError> {
        let candidates = match self.backends(service, allowed)? {
            ServiceBackend::Host(host, port) => {
                return self.resolved(&host, port, endpoints::is_allowed_for_users, deadline).await;
            }
            ServiceBackend::Endpoints(candidates) => candidates,
        };
        let first = usize::try_from(self.environment.pick(candidates.len() as u64)).unwrap_or_default();
        let mut failure = DialError::NoEndpoints(service.qualified_name());
        let tries = candidates.len().min(MAX_ATTEMPTS);
        for (tried, endpoint) in candidates.iter().cycle().skip(first).take(tries).enumerate() {
            let now = Instant::now();
            let until = now + attempt_timeout(deadline.saturating_duration_since(now), tried + 1 == tries);
            match self.endpoint(&service.namespace, endpoint, until).await {
                Ok(connection) => return Ok(connection),
                Err(error) => failure = error,
            }
            if Instant::now() >= deadline {
                break;
            }
        }
        Err(failure)
    }

    /// Connects to a host name or address that an administrator configured. Loopback is allowed, but not link-local
    /// addresses such as a cloud's metadata service.
    pub async fn host(&self, host: &str, port: u16, deadline: Instant) -> Result<Connection, DialError> {
        self.resolved(host, port, endpoints::is_allowed_for_admins, deadline).await
    }

    /// Checks that the Service exists, has the port, and has a ready endpoint for it.
    pub fn check(&self, service: &ServiceRef) -> Result<(), DialError> {
        self.backends(service, AllowedBackends::Anywhere).map(drop)
    }

    /// Connects to a host if all its resolved addresses are allowed. Exactly those addresses are dialed, even if the
    /// name resolves differently by then.
    async fn resolved(
        &self,
        host: &str,
        port: u16,
        is_allowed: fn(IpAddr) -> bool,
        deadline: Instant,
    ) -> Result<Connection, DialError> {
        let failed = |cause| DialError::Network { place: format!("{host}:{port}"), cause };
        let resolving = tokio::time::timeout_at(deadline, tokio::net::lookup_host((host, port))).await;
        let resolved = resolving.map_err(|_| DialError::TimedOut(format!("{host}:{port}")))?.map_err(failed)?;
        let addresses: Vec<SocketAddr> = resolved.collect();
        if let Some(bad) = addresses.iter().find(|address| !is_allowed(address.ip())) {
            return Err(DialError::Address(bad.ip()));
        }
        tcp(format!("{host}:{port}"), connect_any(addresses), deadline).await
    }

    fn backends(&self, service: &ServiceRef, allowed: AllowedBackends) -> Result<ServiceBackend, DialError> {
        let stored = self.cache.get(&kinds::SERVICE, Some(&service.namespace), &service.name);
        let info = stored.as_ref().and_then(|stored| stored.object.service());
        let spec = &info.ok_or_else(|| DialError::ServiceNotFound(service.qualified_name()))?.spec;
        if spec.type_.as_deref() == Some("ExternalName") {
            return external(service, spec, allowed);
        }
        let no_port = || DialError::NoSuchPort { service: service.qualified_name(), port: service.port.clone() };
        let port_name = service.port.find(spec).ok_or_else(no_port)?.name.clone().unwrap_or_default();
        let slices = self.cache.slices_of_service(&service.namespace, &service.name);
        let slices = slices.iter().filter_map(|slice| slice.object.endpoint_slice());
        let mut candidates: Vec<EndpointAddress> = Vec::new();
        for endpoint in slices.flat_map(|slice| endpoints::ready(slice, &port_name)) {
            let is_allowed = allowed == AllowedBackends::Anywhere || matches!(endpoint, EndpointAddress::Pod { .. });
            if is_allowed && !candidates.contains(&endpoint) {
                candidates.push(endpoint);
            }
        }
        if candidates.is_empty() {
            Err(DialError::NoEndpoints(service.qualified_name()))
        } else {
            Ok(ServiceBackend::Endpoints(candidates))
        }
    }

    async fn endpoint(
        &self,
        namespace: &str,
        endpoint: &EndpointAddress,
        deadline: Instant,
    ) -> Result<Connection, DialError> {
        match endpoint {
            EndpointAddress::Pod { name, uid, port } => {
                self.pod_of_uid(namespace, (name, uid.as_deref()), *port, deadline).await
            }
            EndpointAddress::Address(address) if !endpoints::is_allowed_for_users(address.ip()) => {
                Err(DialError::Address(address.ip()))
            }
            EndpointAddress::Address(address) => tcp(address.to_string(), TcpStream::connect(*address), deadline).await,
        }
    }

    async fn pod_of_uid(
        &self,
        namespace: &str,
        (name, uid): (&str, Option<&str>),
        port: u16,
        deadline: Instant,
    ) -> Result<Connection, DialError> {
        let qualified_name = || format!("{namespace}/{name}");
        let entry = self.cache.entry(&kinds::POD, &keys::object(&kinds::POD, Some(namespace), name));
        let uid_matches = |found: &str| uid.is_none_or(|uid| uid == found);
        let entry = entry.filter(|entry| uid_matches(&entry.stored().object.meta().uid));
        let entry = entry.ok_or_else(|| DialError::PodNotFound(qualified_name()))?;
        let node = entry.node().ok_or_else(|| DialError::PodNotBound(qualified_name()))?;
        let open = OpenStream {
            namespace: namespace.to_owned(),
            pod: name.to_owned(),
            pod_uid: entry.stored().object.meta().uid.clone(),
            kind: Some(open_stream::Kind::Dial(DialStream { port: port.into() })),
            ..OpenStream::default()
        };
        self.stream(node, open, format!("pod {} port {port}", qualified_name()), deadline).await
    }

    async fn stream(
        &self,
        node: &str,
        open: OpenStream,
        target: String,
        deadline: Instant,
    ) -> Result<Connection, DialError> {
        let nodes = self.nodes.get().and_then(Weak::upgrade);
        let opening = async {
            let nodes = nodes.ok_or_else(|| Status::service_unavailable("this master has no sessions with nodes"))?;
            FrameStream::establish(nodes.open(node, open, deadline).await?).await
        };
        match tokio::time::timeout_at(deadline, opening).await {
            Ok(Ok(frames)) => Ok(Box::new(frames)),
            Ok(Err(cause)) => Err(DialError::Node { place: target, cause }),
            Err(_) => Err(DialError::TimedOut(target)),
        }
    }
}

/// An ExternalName Service points to a host, and need not list its ports.
fn external(service: &ServiceRef, spec: &ServiceSpec, allowed: AllowedBackends) -> Result<ServiceBackend, DialError> {
    let Some(host) = spec.external_name.clone().filter(|_| allowed == AllowedBackends::Anywhere) else {
        return Err(DialError::NoEndpoints(service.qualified_name()));
    };
    let port = match &service.port {
        PortRef::Number(number) => Some(*number),
        PortRef::Name(_) => service.port.find(spec).and_then(|port| u16::try_from(port.port).ok()),
    };
    let no_port = || DialError::NoSuchPort { service: service.qualified_name(), port: service.port.clone() };
    Ok(ServiceBackend::Host(host, port.ok_or_else(no_port)?))
}

async fn tcp(
    target: String,
    connecting: impl Future<Output = std::io::Result<TcpStream>>,
    deadline: Instant,
) -> Result<Connection, DialError> {
    match tokio::time::timeout_at(deadline, connecting).await {
        Ok(Ok(stream)) => {
            if let Err(error) = stream.set_nodelay(true) {
                tracing::debug!(place = target, %error, "cannot set TCP_NODELAY");
            }
            Ok(Box::new(stream))
        }
        Ok(Err(cause)) => Err(DialError::Network { place: target, cause }),
        Err(_) => Err(DialError::TimedOut(target)),
    }
}

/// Returns the timeout for one endpoint, given the remaining time. An unresponsive endpoint must leave time for the
/// next, whatever the deadline.
fn attempt_timeout(remaining: Duration, is_last: bool) -> Duration {
    ATTEMPT_TIMEOUT.min(if is_last { remaining } else { remaining / 2 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unresponsive_endpoint_leaves_time_for_the_next() {
        let seconds = Duration::from_secs;
        assert_eq!(attempt_timeout(seconds(4), false), seconds(2));
        assert_eq!(attempt_timeout(seconds(4), true), seconds(4));
        assert_eq!(attempt_timeout(seconds(30), false), ATTEMPT_TIMEOUT);
    }
}
