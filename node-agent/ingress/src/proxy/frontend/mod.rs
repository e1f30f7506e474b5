//! The client side of the proxy: accepts and limits connections, terminates TLS and identifies the client.

pub(super) mod client;
pub(super) mod connections;
pub(super) mod gateway_listeners;
pub(crate) mod hello;
pub(super) mod listener;
pub(super) mod proxy_protocol;
pub(super) mod tls;
mod when_woken;
pub(super) mod workers;
