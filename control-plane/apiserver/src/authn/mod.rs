//! Authentication.
//!
//! ```text
//!  client certificate (verified by TLS) ─► certificate ─► credentials: bound to its node? ──────────┐
//!  Authorization: Bearer … ─► bearer ─┬─► service_account: signature, dates, bound objects ─────────┼─► User ─► impersonation
//!                                     ├─► users: a record in the store ─────────────────────────────┤
//!                                     ├─► oidc: a provider's keys, claim mappings ──────────────────┤
//!                                     └─► bootstrap_token: a Secret in kube-system ─────────────────┘
//! ```
//!
//! The request handler calls the [`Authenticator`] for every request and attaches the [`User`] to it.

pub mod authenticator;
pub mod bearer;
pub mod bootstrap_token;
pub mod certificate;
pub mod credentials;
pub mod csr;
pub mod impersonation;
pub mod jwt;
pub mod oidc;
pub mod service_account;
pub mod token_secrets;
pub mod users;

pub use authenticator::{Authenticator, Impersonator};
pub use user::User;

pub use crate::request::user;
