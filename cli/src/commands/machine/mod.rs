//! Commands that act on this machine: preflight checks, installation, local images and the development cluster.

pub(crate) mod check;
pub(crate) mod dev;
pub(crate) mod image;
pub(crate) mod install;
pub(crate) mod uninstall;
