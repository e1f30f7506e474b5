//! UDP forwarding for Gateways.

pub(super) mod datagrams;
pub(super) mod flows;
