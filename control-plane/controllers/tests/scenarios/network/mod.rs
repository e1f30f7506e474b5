//! Scenarios for the network controllers.

mod cluster_policies;
mod dns_config;
mod endpoint_slices;
mod endpoints;
mod gateways;
mod ingresses;
mod service_addresses;
pub(crate) mod service_lb;

use super::*;
