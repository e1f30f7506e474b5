//! Huge page volumes: a hugetlbfs mount backed by the huge pages that the pod requests.

use std::path::Path;

use nix::mount::{MsFlags, mount};
use nix::sys::statfs::{HUGETLBFS_MAGIC, statfs};
use xebec_node_plan::resources::huge_pages::PageSize;

use super::VolumeError;

/// Mounts hugetlbfs at `path`, unless it is already mounted.
pub(super) fn mount_huge_pages(
    path: &Path,
    volume: &str,
    page: PageSize,
    size: Option<i64>,
) -> Result<(), VolumeError> {
    if statfs(path).is_ok_and(|stat| stat.filesystem_type() == HUGETLBFS_MAGIC) {
        return Ok(());
    }
    let size = size.map(|size| format!(",size={size}")).unwrap_or_default();
    let options = format!("pagesize={}{size}", page.0);
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    mount(Some("hugetlbfs"), path, Some("hugetlbfs"), flags, Some(options.as_str())).map_err(|error| VolumeError::Io {
        volume: volume.to_owned(),
        operation: "mount huge pages at",
        path: path.to_owned(),
        source: error.into(),
    })
}
