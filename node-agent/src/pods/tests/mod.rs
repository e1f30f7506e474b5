//! Node scenarios: whole pods on the fake runtime, and on a real containerd where one is available.

mod certificates;
mod csi_volumes;
mod device_claims;
mod devices;
mod eviction;
mod fake_node;
mod fakes;
mod fixture;
mod images;
mod outages;
mod pulls;
mod real_node;
mod runtimes;
mod shutdown;
mod static_pods;
mod unsynced_state;
