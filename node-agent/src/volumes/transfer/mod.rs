//! The node's part of backing up, restoring, moving and measuring local-path volumes. `pods::volume_tasks` calls it.

pub(crate) mod restic;
pub(crate) mod rsync;
mod storage;
pub(crate) mod survey;
mod tool;
mod usage;

#[cfg(test)]
mod tests;

use std::io;

pub(crate) use storage::{Storage, Workspace};
pub(crate) use tool::Tunnel;
pub(crate) use usage::SizeCache;

pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    xebec_proto::task::spawn_blocking(work).await?
}
