//! Arguments of the commands that act on this machine.

pub(super) mod dev;
pub(super) mod image;
pub(super) mod install;
