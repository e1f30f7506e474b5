//! Arguments of the troubleshooting and debugging commands.

pub(super) mod debug;
pub(super) mod history;
pub(super) mod pods;
pub(super) mod proxy;
