//! Minimum kernel versions for optional features.

/// A kernel's major and minor version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct KernelVersion(pub u32, pub u32);

impl KernelVersion {
    /// The first version with recursive read-only mounts.
    pub const RECURSIVE_READ_ONLY: KernelVersion = KernelVersion(5, 12);
    /// The first version with ID-mapped mounts of `noswap` tmpfs, which user namespaces need. Disk file systems
    /// supported them earlier.
    pub const USER_NAMESPACES: KernelVersion = KernelVersion(6, 4);

    /// Parses a release such as `6.1.0-rc1`. An invalid one sorts before all others.
    pub fn new(release: &str) -> KernelVersion {
        let parts = release.split(|letter: char| !letter.is_ascii_digit());
        let mut numbers = parts.map_while(|part| part.parse().ok());
        KernelVersion(numbers.next().unwrap_or(0), numbers.next().unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_are_compared_by_number() {
        let kernels = ["", "5.10.0-30-amd64", "5.12.0", "6.1.0-rc1", "6.18.44"].map(KernelVersion::new);
        assert!(kernels.is_sorted());
        assert_eq!(
            kernels.map(|kernel| kernel >= KernelVersion::RECURSIVE_READ_ONLY),
            [false, false, true, true, true]
        );
        assert_eq!(kernels.map(|kernel| kernel >= KernelVersion::USER_NAMESPACES), [false, false, false, false, true]);
    }
}
