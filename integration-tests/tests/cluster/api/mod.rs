//! Scenarios for the API server: input validation, proxying to pods, aggregated APIs and admission webhooks.

pub(crate) mod apiserver_proxy;
pub(crate) mod bad_input;
pub(crate) mod extension;
