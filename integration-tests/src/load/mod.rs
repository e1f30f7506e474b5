//! Generates HTTP traffic and CPU load while a test disrupts the cluster, and measures the gaps in availability.

pub mod cpu_load;
pub(crate) mod request_loops;
pub(crate) mod samples;
pub mod shop_traffic;
