//! The semantics of Gateway API objects. The ingress proxy and the status controllers both use this crate, so the
//! status always matches the proxy's behavior.
//!
//! ```text
//!  Gateway ─▶ listener: accepted? which route kinds? ─┐
//!  route ───▶ rule: supported?                        ├─▶ attach: which listeners accept a route?
//!             reference: permitted?                   ┘
//!  all Gateways ─▶ ports: which get node ports, and which get their own address?
//! ```
//!
//! The kinds are custom resources whose CRDs the user installs. [`mod@spec`] defines the fields that are read.
//! [`hosts`] decides which namespace owns a hostname, for Gateways and Ingresses alike.

// Modules in layers, lowest first: each uses only earlier groups.

pub mod host;
pub mod spec;

mod grpc;
pub mod protocol;
pub mod reference;
pub mod rule;

pub mod listener;

pub mod attach;
pub mod ports;

pub mod hosts;

mod compat;

use grpc::GrpcSpec;
use spec::{RouteRule, RouteSpec};
use xebec_model::{Meta, Object, ObjectError, SpecOf};

/// The API group of the Gateway API.
pub const GROUP: &str = "gateway.networking.k8s.io";
/// The `controllerName` of Xebec's GatewayClasses.
pub const CONTROLLER: &str = "xebec.io/gateway";

/// Why an object, or part of one, is not accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The condition reason, as defined by the Gateway API.
    pub reason: &'static str,
    pub message: String,
}

impl Rejection {
    pub fn new(reason: &'static str, message: impl Into<String>) -> Rejection {
        Rejection { reason, message: message.into() }
    }
}

/// The transport protocol of a port. TCP and UDP have separate port numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Transport {
    Tcp,
    Udp,
}

impl Transport {
    /// Parses a Service port protocol. Returns `None` for protocols that routes do not support.
    pub fn of(protocol: Option<&str>) -> Option<Transport> {
        match protocol {
            None | Some("TCP") => Some(Transport::Tcp),
            Some("UDP") => Some(Transport::Udp),
            Some(_) => None,
        }
    }

    /// Returns the name used in Service ports.
    pub fn name(self) -> &'static str {
        match self {
            Transport::Tcp => "TCP",
            Transport::Udp => "UDP",
        }
    }
}

/// The supported route kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RouteKind {
    Http,
    Grpc,
    /// TLS connections, routed by SNI.
    Tls,
    Tcp,
    Udp,
}

impl RouteKind {
    pub const ALL: [RouteKind; 5] = [RouteKind::Http, RouteKind::Grpc, RouteKind::Tls, RouteKind::Tcp, RouteKind::Udp];

    /// Returns the kind name.
    pub fn name(self) -> &'static str {
        match self {
            RouteKind::Http => "HTTPRoute",
            RouteKind::Grpc => "GRPCRoute",
            RouteKind::Tls => "TLSRoute",
            RouteKind::Tcp => "TCPRoute",
            RouteKind::Udp => "UDPRoute",
        }
    }

    /// Returns the plural resource name.
    pub const fn plural(self) -> &'static str {
        match self {
            RouteKind::Http => "httproutes",
            RouteKind::Grpc => "grpcroutes",
            RouteKind::Tls => "tlsroutes",
            RouteKind::Tcp => "tcproutes",
            RouteKind::Udp => "udproutes",
        }
    }

    /// Whether the route forwards whole connections or datagrams rather than individual requests.
    pub fn is_stream(self) -> bool {
        !matches!(self, RouteKind::Http | RouteKind::Grpc)
    }

    /// Returns the transport protocol of the backend ports.
    pub fn transport(self) -> Transport {
        if self == RouteKind::Udp { Transport::Udp } else { Transport::Tcp }
    }

    /// Decodes the spec of a route of this kind.
    pub fn read(self, route: &Object) -> Result<RouteSpec, ObjectError> {
        Ok(match self {
            RouteKind::Grpc => route.decode::<SpecOf<GrpcSpec>>()?.spec.unwrap_or_default().into(),
            _ => route.decode::<SpecOf<RouteSpec>>()?.spec.unwrap_or_default(),
        })
    }

    /// Returns why the rule at index `number` of a route of this kind is not supported.
    pub fn rejection(self, number: usize, rule: &RouteRule) -> Option<Rejection> {
        let is_unreachable = self.is_stream() && number > 0;
        let unreachable_rule =
            || Rejection::new("UnsupportedValue", "only the first rule is used, because it matches all traffic");
        rule.rejection().or_else(|| is_unreachable.then(unreachable_rule))
    }
}

/// The sort key for resolving conflicts: oldest first, then by namespace and name.
pub fn precedence(meta: &Meta) -> (&str, &str, &str) {
    let created = meta.creation_timestamp.as_deref().unwrap_or_default();
    (created, meta.namespace.as_deref().unwrap_or_default(), meta.name.as_str())
}
