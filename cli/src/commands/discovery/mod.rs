//! Commands that show which APIs and which version the cluster serves.

pub(super) mod api_resources;
pub(super) mod api_versions;
pub(super) mod explain;
pub(crate) mod version;
