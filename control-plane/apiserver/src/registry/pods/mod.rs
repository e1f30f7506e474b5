//! The subresources of pods that are actions or streams: binding, eviction, logs, exec, attach and port-forward.

pub(super) mod binding;
pub(super) mod disruption;
pub(super) mod eviction;
pub(super) mod streams;
