//! The gRPC services, their generated code, and what everybody needs to speak them.
//!
//! Masters, node agents and the CLI all dial with [`dial`], carry errors with [`status`], tell them with [`causes`], read certificates with
//! [`tls`], judge those of others with [`verifier`], and join with [`join`]; [`member`] says for whom a peer's certificate is, [`neighbour`]
//! how nodes know each other, [`session`] when a silent master or agent is lost, [`static_pod`] which uid a pod has that a node has from a
//! file, [`warnings`] what an answer says beside, [`headers`] what a proxy passes on, [`callers`] who stays when too many ask a node, and
//! [`metrics`] how it tells what it has counted. [`mod@listen`] opens ports for callers of both families, and [`datagrams`] sends many at a time.
//! [`csi`], [`dra`] and [`plugin_registration`] are what nodes speak with drivers of storage and devices. tonic's types stop in this crate
//! and at the faces that serve it.

pub mod callers;
pub mod causes;
pub mod datagrams;
pub mod dial;
pub mod endpoint;
pub mod headers;
pub mod join;
pub mod key;
pub mod listen;
pub mod member;
pub mod metrics;
pub mod neighbour;
pub mod percent;
#[cfg(test)]
mod released;
pub mod session;
pub mod static_pod;
pub mod status;
pub mod ticks;
pub mod tls;
pub mod token;
pub mod validity;
pub mod verifier;
pub mod warnings;

/// Everything that clients and node agents speak.
pub mod v1 {
    #![allow(
        missing_docs,
        clippy::all,
        clippy::too_many_lines,
        reason = "generated; the .proto files carry the documentation"
    )]
    tonic::include_proto!("xebec.v1");

    /// The HTTP paths of all methods, as `/xebec.v1.Objects/Get`.
    pub const METHOD_PATHS: &[&str] = &include!(concat!(env!("OUT_DIR"), "/method_paths.rs"));
}

/// Between masters.
pub mod peer {
    #![allow(
        missing_docs,
        clippy::all,
        clippy::too_many_lines,
        reason = "generated; the .proto files carry the documentation"
    )]
    tonic::include_proto!("xebec.peer.v1");
}

/// What nodes ask of storage drivers.
pub mod csi {
    #![allow(
        missing_docs,
        clippy::all,
        clippy::too_many_lines,
        reason = "generated; the .proto files carry the documentation"
    )]
    tonic::include_proto!("csi.v1");
}

/// How storage drivers announce themselves to nodes.
pub mod plugin_registration {
    #![allow(
        missing_docs,
        clippy::all,
        clippy::too_many_lines,
        reason = "generated; the .proto files carry the documentation"
    )]
    tonic::include_proto!("pluginregistration");
}

/// Between nodes and the plugins that manage their devices.
pub mod device_plugin {
    #![allow(
        missing_docs,
        clippy::all,
        clippy::too_many_lines,
        reason = "generated; the .proto files carry the documentation"
    )]
    tonic::include_proto!("v1beta1");
}

/// What nodes ask drivers of devices that pods claim (dynamic resource allocation).
pub mod dra {
    /// All messages, and the service as new drivers offer it.
    pub mod v1 {
        #![allow(
            missing_docs,
            clippy::all,
            clippy::too_many_lines,
            reason = "generated; the .proto files carry the documentation"
        )]
        tonic::include_proto!("k8s.io.kubelet.pkg.apis.dra.v1");
    }

    /// The service as older drivers offer it.
    pub mod v1beta1 {
        #![allow(
            missing_docs,
            clippy::all,
            clippy::too_many_lines,
            reason = "generated; the .proto files carry the documentation"
        )]
        tonic::include_proto!("k8s.io.kubelet.pkg.apis.dra.v1beta1");
    }
}

/// What monitoring asks nodes of pods.
pub mod pod_resources {
    #![allow(
        missing_docs,
        clippy::all,
        clippy::too_many_lines,
        reason = "generated; the .proto files carry the documentation"
    )]
    tonic::include_proto!("v1");
}
