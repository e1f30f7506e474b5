//! The gRPC services, their generated code, and networking helpers shared by masters, node agents and the CLI.
//!
//! - Connections: [`dial`], [`mod@listen`] (dual-stack listeners), [`connection_limit`] (connection limits on nodes),
//!   [`session`] (heartbeat timeouts), [`datagrams`] (batched UDP), [`headers`] (hop-by-hop headers).
//! - Certificates: [`tls`] (loading), [`verifier`] (custom verification), [`join`] (joining a cluster), [`member`]
//!   (Raft member IDs), [`node_tls`] (TLS between nodes).
//! - Errors and warnings: [`status`], [`causes`], [`warnings`], [`retries`].
//! - Node helpers: [`static_pod`] (UIDs of static pods), [`metrics`] (Prometheus text format).
//! - Tasks that are quick to compile: [`task`].
//! - Driver APIs: [`csi`], [`dra`], [`plugin_registration`].
//!
//! tonic's types are confined to this crate and to the code that serves these APIs.

// Modules in layers, lowest first: each uses only earlier groups.

pub mod causes;
pub mod connection_limit;
mod crypto;
pub mod datagrams;
mod divergence;
pub mod endpoint;
pub mod headers;
pub mod key;
pub mod listen;
pub mod member;
pub mod metrics;
pub mod percent;
pub mod retries;
pub mod session;
pub mod task;
pub mod ticks;
pub mod token;
pub mod validity;
pub mod warnings;

pub mod dial;
pub mod static_pod;
pub mod status;
pub mod verifier;

pub mod tls;

pub mod join;

pub mod node_tls;

mod compat;
#[cfg(test)]
mod wire_compatibility;

#[doc(hidden)]
pub use compat::*;

/// The API used by clients and node agents.
pub mod v1 {
    #![allow(clippy::all, clippy::too_many_lines, reason = "generated; the .proto files carry the documentation")]
    tonic::include_proto!("xebec.v1");

    /// The HTTP paths of all methods, such as `/xebec.v1.Objects/Get`.
    pub const METHOD_PATHS: &[&str] = &include!(concat!(env!("OUT_DIR"), "/method_paths.rs"));
}

/// The Raft protocol between masters.
pub mod peer {
    #![allow(clippy::all, clippy::too_many_lines, reason = "generated; the .proto files carry the documentation")]
    tonic::include_proto!("xebec.peer.v1");
}

/// The Node service of CSI drivers.
pub mod csi {
    #![allow(clippy::all, clippy::too_many_lines, reason = "generated; the .proto files carry the documentation")]
    tonic::include_proto!("csi.v1");
}

/// Registration of CSI and DRA drivers with a node.
pub mod plugin_registration {
    #![allow(clippy::all, clippy::too_many_lines, reason = "generated; the .proto files carry the documentation")]
    tonic::include_proto!("pluginregistration");
}

/// The device plugin API.
pub mod device_plugin {
    #![allow(clippy::all, clippy::too_many_lines, reason = "generated; the .proto files carry the documentation")]
    tonic::include_proto!("v1beta1");
}

/// The plugin API for dynamic resource allocation (DRA).
pub mod dra {
    /// All messages, and the service that current drivers implement.
    pub mod v1 {
        #![allow(clippy::all, clippy::too_many_lines, reason = "generated; the .proto files carry the documentation")]
        tonic::include_proto!("k8s.io.kubelet.pkg.apis.dra.v1");
    }

    /// The service that older drivers implement.
    pub mod v1beta1 {
        #![allow(clippy::all, clippy::too_many_lines, reason = "generated; the .proto files carry the documentation")]
        tonic::include_proto!("k8s.io.kubelet.pkg.apis.dra.v1beta1");
    }
}

/// The pod resources API, used by monitoring agents.
pub mod pod_resources {
    #![allow(clippy::all, clippy::too_many_lines, reason = "generated; the .proto files carry the documentation")]
    tonic::include_proto!("v1");
}
