//! The ConfigMaps that configure a cluster at runtime.

pub mod network_settings;
pub mod security_settings;
