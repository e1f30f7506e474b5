//! Parses the name in a proxy path and connects to it.

use tokio::time::Instant;
use xebec_kinds::kinds;
use xebec_model::{Status, value};
use xebec_proto::endpoint::bracket_ipv6;

use crate::cache::Cache;
use crate::outbound::tls::{self, Trust};
use crate::outbound::{AllowedBackends, Connection, Dialer, PortRef, ServiceRef};
use crate::registry::Target;

/// `[scheme:]name[:port]` of a pod, a Service or a node.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Destination {
    is_service: bool,
    namespace: String,
    is_secure: bool,
    pub(super) name: String,
    /// If empty, a pod's first port or a Service's unnamed port.
    pub(super) port: String,
}

/// A connection, and the `host:port` names that the server may use for itself.
pub(super) struct ProxyConnection {
    pub(super) connection: Connection,
    pub(super) hosts: Vec<String>,
}

impl Destination {
    pub(super) fn read(target: &Target) -> Result<Destination, Status> {
        let id = target.name.as_str();
        let invalid = || {
            let kind = target.kind.singular;
            Status::bad_request(format!("invalid {kind} request {id:?}: it must be [http:|https:]NAME[:PORT]"))
        };
        let (scheme, name, port) = match id.split(':').collect::<Vec<_>>().as_slice() {
            [name] => ("", *name, ""),
            [name, port] => ("", *name, *port),
            [scheme, name, port] => (*scheme, *name, *port),
            _ => return Err(invalid()),
        };
        if name.is_empty() || !matches!(scheme, "" | "http" | "https") {
            return Err(invalid());
        }
        let is_service = *target.kind == kinds::SERVICE;
        if !is_service && !port.is_empty() && port.parse::<u16>().is_err() {
            return Err(invalid());
        }
        Ok(Destination {
            is_service,
            namespace: target.namespace.clone().unwrap_or_default(),
            is_secure: scheme == "https",
            name: name.to_owned(),
            port: port.to_owned(),
        })
    }

    /// Connects to the destination. As in Kubernetes, TLS is not verified, because pods have no certificates for their
    /// addresses.
    pub(super) async fn connect(
        &self,
        dialer: &Dialer,
        cache: &Cache,
        deadline: Instant,
    ) -> Result<ProxyConnection, Status> {
        let ProxyConnection { connection, hosts } = match self.is_service {
            true => self.service(dialer, deadline).await?,
            false => self.pod(dialer, cache, deadline).await?,
        };
        if !self.is_secure {
            return Ok(ProxyConnection { connection, hosts });
        }
        let config = tls::config(&Trust::Anybody, None).map_err(Status::internal)?;
        let connection = tls::secure(connection, &self.name, config, deadline).await.map_err(|e| e.status())?;
        Ok(ProxyConnection { connection, hosts })
    }

    async fn service(&self, dialer: &Dialer, deadline: Instant) -> Result<ProxyConnection, Status> {
        let port = PortRef::parse(&self.port);
        let service = ServiceRef { namespace: self.namespace.clone(), name: self.name.clone(), port };
        let connection = dialer.service(&service, AllowedBackends::Pods, deadline).await.map_err(|e| e.status())?;
        Ok(ProxyConnection { connection, hosts: Vec::new() })
    }

    async fn pod(&self, dialer: &Dialer, cache: &Cache, deadline: Instant) -> Result<ProxyConnection, Status> {
        let pod = cache.get(&kinds::POD, Some(&self.namespace), &self.name);
        let pod = pod.ok_or_else(|| Status::not_found(&kinds::POD, &self.name))?.to_value();
        let address = value::text(&pod, "/status/podIP").filter(|address| !address.is_empty());
        let address = address.ok_or_else(|| Status::bad_request(format!("pod {} has no IP address yet", self.name)))?;
        let port = self.port.parse().ok().or_else(|| first_port(&pod)).unwrap_or(self.default_port());
        let connection = dialer.pod(&self.namespace, &self.name, port, deadline).await.map_err(|e| e.status())?;
        let host = bracket_ipv6(address);
        Ok(ProxyConnection { connection, hosts: vec![format!("{host}:{port}"), host.into_owned()] })
    }

    fn default_port(&self) -> u16 {
        if self.is_secure { 443 } else { 80 }
    }
}

/// The first port that a container of the pod lists.
fn first_port(pod: &serde_json::Value) -> Option<u16> {
    let containers = value::list(pod, "/spec/containers");
    let port = containers.iter().find_map(|container| value::number(container, "/ports/0/containerPort"));
    port.and_then(|port| u16::try_from(port).ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::target;

    #[test]
    fn name_is_parsed_into_scheme_and_port() {
        let read = |plural: &str, id: &str| {
            let target = target(plural, Some("a"), id);
            Destination::read(&target).map(|d| (d.is_secure, d.name, d.port)).map_err(|status| status.code)
        };
        let parts = |secure, name: &str, port: &str| Ok((secure, name.to_owned(), port.to_owned()));
        assert_eq!(read("pods", "p"), parts(false, "p", ""));
        assert_eq!(read("pods", "p:8080"), parts(false, "p", "8080"));
        assert_eq!(read("pods", "https:p:"), parts(true, "p", ""));
        assert_eq!(read("services", "https:s:web"), parts(true, "s", "web"));
        assert_eq!(read("services", ":s:1"), parts(false, "s", "1"));
        for (plural, bad) in [("pods", ":80"), ("pods", "p:web"), ("pods", "ftp:p:1"), ("services", "a:b:c:d")] {
            assert_eq!(read(plural, bad), Err(400), "{bad}");
        }
    }

    #[test]
    fn pod_port_defaults_to_the_first_container_port() {
        let pod = serde_json::json!({"spec": {"containers": [{"name": "a"}, {"ports": [{"containerPort": 8080}]}]}});
        assert_eq!(first_port(&pod), Some(8080));
        assert_eq!(first_port(&serde_json::json!({})), None);
    }
}
