//! Deployment commands: preview and bring up an application, manage its rollouts, and scale it.

pub(crate) mod autoscale;
pub(crate) mod plan;
pub(crate) mod rollout;
pub(crate) mod scale;
pub(crate) mod up;
