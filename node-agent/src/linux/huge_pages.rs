//! Reads the huge pages that the administrator has preallocated on the machine.

use std::path::Path;

use xebec_node_plan::resources::huge_pages::PageSize;

/// Contains one directory per page size.
const HUGE_PAGES_DIR: &str = "/sys/kernel/mm/hugepages";

/// Returns each page size with the number of bytes preallocated in it.
pub(crate) fn huge_pages() -> Vec<(PageSize, u64)> {
    read(Path::new(HUGE_PAGES_DIR))
}

/// Returns the page sizes whose usage cgroups can limit.
pub(crate) fn limited_page_sizes() -> Vec<PageSize> {
    let controllers = std::fs::read_to_string("/sys/fs/cgroup/cgroup.controllers").unwrap_or_default();
    let is_limited = controllers.split_whitespace().any(|name| name == "hugetlb");
    // systemd leaves an empty directory if it cannot mount a controller.
    let is_limited = is_limited || Path::new("/sys/fs/cgroup/hugetlb/cgroup.procs").exists();
    huge_pages().into_iter().filter(|_| is_limited).map(|(size, _)| size).collect()
}

/// Like [`huge_pages`], but reads from `sizes`, which contains one directory per page size.
pub(crate) fn read(sizes: &Path) -> Vec<(PageSize, u64)> {
    let entries = std::fs::read_dir(sizes).into_iter().flatten().flatten();
    let size = |entry: std::fs::DirEntry| {
        let size = PageSize::from_directory(entry.file_name().to_str()?)?;
        let count: u64 = std::fs::read_to_string(entry.path().join("nr_hugepages")).ok()?.trim().parse().ok()?;
        Some((size, size.0.saturating_mul(count)))
    };
    let mut found: Vec<(PageSize, u64)> = entries.filter_map(size).collect();
    found.sort_unstable();
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_are_counted_by_size() {
        let sizes = tempfile::tempdir().unwrap();
        for (directory, count) in [("hugepages-1048576kB", "0\n"), ("hugepages-2048kB", "512\n")] {
            std::fs::create_dir(sizes.path().join(directory)).unwrap();
            std::fs::write(sizes.path().join(directory).join("nr_hugepages"), count).unwrap();
        }
        assert_eq!(read(sizes.path()), [(PageSize(2 << 20), 1 << 30), (PageSize(1 << 30), 0)]);
        assert!(read(&sizes.path().join("none")).is_empty());
    }
}
