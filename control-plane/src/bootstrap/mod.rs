//! How masters and nodes join the cluster: join tokens, the join request and the issued certificates.
//!
//! ```text
//! joiner                                     any master
//!   │ TLS: the chain's CA has the token's hash?    │   (before anything is sent: xebec_proto::join)
//!   │ ── Join { id, secret, role, name, CSRs } ──► │ limiter: too many failures from this address?
//!   │                                              │ token: known, correct secret, not expired, right role?
//!   │                                              │ name: a DNS label that is not in use?
//!   │                                              │ CSRs: own name, no extensions
//!   │                                              │ name: bound to the key, by a guarded transaction
//!   │ ◄── certificates; for servers the CA keys ── │
//! ```
//!
//! Tokens are stored as salted hashes under [`tokens::PREFIX`], which no API serves.

pub mod admit;
pub mod init_token;
pub mod limiter;
pub mod names;
pub mod record;
pub mod service;
pub mod tokens;
