//! What the containers of a pod share: the runtime, host name and resolver files, sysctls and user namespace.

pub mod hosts;
pub mod runtimes;
pub mod sysctls;
pub mod user_range;
