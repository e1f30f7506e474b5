//! The cluster's CAs and the certificates that they sign.
//!
//! There are four separate CAs, so that a key for one purpose is useless for another:
//!
//! | CA | signs | trusted by |
//! | --- | --- | --- |
//! | serving | the masters' API server certificates | all clients of a master; join tokens pin it by hash |
//! | client | client identities | the masters' API |
//! | peer | both ends of Raft connections | other masters |
//! | front proxy | masters proxying requests for users | aggregated API servers |
//!
//! All keys are ECDSA P-256. CAs are valid for ten years and certificates for one. A certificate is renewed when a
//! third of its lifetime remains, at startup and by [`renewal`], or at an operator's request ([`own`]). Connections use
//! the new certificate without a restart ([`rotating`]). The same holds for CAs, which an operator rotates in stages
//! ([`rotation`]).

pub mod ca;
pub mod ca_set;
pub mod directory;
pub mod error;
pub mod files;
pub mod kubeconfig;
pub mod leaf;
mod node_verifier;
pub mod own;
mod peer_verifier;
pub mod renewal;
pub mod request;
pub mod rotating;
pub mod rotation;
mod rotation_stages;
pub mod secrets_keys;
pub mod signing;
mod subject;
pub mod tls;

pub use ca::Ca;
pub use ca_set::CaSet;
pub use directory::Pki;
pub use error::PkiError;
pub use leaf::{Leaf, Purpose};
pub use own::OwnCertificates;

pub use crate::compat::deprecated_pki_aliases::*;
