//! Certificate authorities and the certificates they sign.
//!
//! Four authorities stand apart, so that a key of one kind is worth nothing in another place:
//!
//! | authority | signs | trusted by |
//! | --- | --- | --- |
//! | serving | what the masters' API shows | everybody who dials a master; join tokens name it by hash |
//! | client | who a caller is | the masters' API |
//! | peer | both ends of Raft connections | masters among themselves |
//! | front proxy | masters as they speak for others | servers of aggregated APIs |
//!
//! All keys are ECDSA P-256. Authorities live ten years, certificates one; a certificate is renewed when a third of its life is
//! left, at start and by [`renewal`], or when an operator wants it ([`own`]), and connections take the new one up without a restart
//! ([`rotating`]). So do they with the authorities, which an operator replaces in stages ([`rotation`]).

pub mod authorities;
pub mod authority;
pub mod directory;
pub mod error;
pub mod files;
pub mod kubeconfig;
pub mod leaf;
mod node_verifier;
pub mod own;
pub mod renewal;
pub mod request;
pub mod rotating;
pub mod rotation;
pub mod secrets_keys;
pub mod signing;
mod subject;
mod succession;
pub mod tls;
mod trusted;

pub use authorities::Authorities;
pub use authority::Authority;
pub use directory::Pki;
pub use error::PkiError;
pub use leaf::{Leaf, Purpose};
pub use own::OwnCertificates;
