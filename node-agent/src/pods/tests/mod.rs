//! Node scenarios: whole pods on the fake runtime, and on a real containerd where one may be used.

mod certificates;
mod device_claims;
mod devices;
mod double;
mod drivers;
mod eviction;
mod fake_node;
mod images;
mod pulls;
mod real_node;
mod runtimes;
mod shutdown;
mod stage;
mod static_pods;
mod unknown;
