//! Determines which servers an image is pulled from, and which credentials each one is sent.
//!
//! ```text
//! registries.yaml, hosts.toml ──▶ Endpoint (in the order in which they are tried)
//! pull Secrets, config.json   ──▶ Keyring ──▶ Credential, only for the registry that it names
//! CredentialProviderConfig    ──▶ Provider ──▶ Keyring
//! WWW-Authenticate            ──▶ Challenge ──▶ ServerOrigin decides whether to follow it
//! ```

pub mod challenge;
pub mod config;
pub mod endpoint;
pub mod hosts;
pub mod keyring;
pub mod origin;
pub mod providers;
pub mod registries;
