//! The service proxy's HTTP endpoints: health checks for load balancers, and kube-proxy's health and metrics.

pub(crate) mod health;
pub(crate) mod proxy_status;
pub(crate) mod server;
