//! Arguments of the commands that deploy an application and wait for it.

pub(super) mod plan;
pub(super) mod rollout;
