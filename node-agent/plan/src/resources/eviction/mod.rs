//! Node-pressure eviction and ephemeral storage limits: decides when pods are evicted, and in which order.

pub mod disk;
pub mod policy;
pub mod pressure;
pub mod rank;
pub mod shortages;
pub mod storage;
pub mod thresholds;
