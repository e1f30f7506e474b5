//! iSCSI and Fibre Channel disks: finds their device links and decides whether to format them.

use xebec_model::storage::builtin_drivers::{FC, ISCSI};

/// The file system for a blank disk if the volume sets no `fsType`.
pub const DEFAULT_FS_TYPE: &str = "ext4";

/// A disk, parsed from its volume handle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Disk {
    /// A LUN of an iSCSI target.
    Iscsi {
        /// The target's qualified name.
        iqn: String,
        lun: u64,
    },
    /// A Fibre Channel disk identified by target ports and LUN.
    Ports {
        /// The World Wide Names of the target ports.
        wwns: Vec<String>,
        lun: u64,
    },
    /// A Fibre Channel disk identified by its WWIDs.
    Named(Vec<String>),
}

impl Disk {
    /// Returns `None` if the handle is not valid for the driver.
    pub fn read(driver: &str, handle: &str) -> Option<Disk> {
        let names = |text: &str| text.split(',').map(str::to_owned).collect();
        let (name, lun) = match handle.rsplit_once('/') {
            Some((name, lun)) => (name, Some(lun.parse().ok()?)),
            None => (handle, None),
        };
        match (driver, lun) {
            _ if name.is_empty() => None,
            (ISCSI, Some(lun)) => Some(Disk::Iscsi { iqn: name.to_owned(), lun }),
            (FC, Some(lun)) => Some(Disk::Ports { wwns: names(name), lun }),
            (FC, None) => Some(Disk::Named(names(name))),
            _ => None,
        }
    }

    /// Returns the subdirectory of `/dev/disk` that holds the disk's symlinks.
    pub fn directory(&self) -> &'static str {
        if matches!(self, Disk::Named(_)) { "by-id" } else { "by-path" }
    }

    /// Whether a symlink in that directory refers to this disk. There may be one per path; links to partitions do not
    /// match.
    pub fn matches_link(&self, link: &str) -> bool {
        match self {
            Disk::Iscsi { iqn, lun } => link.ends_with(&format!("-iscsi-{iqn}-{}", format_lun(*lun))),
            Disk::Ports { wwns, lun } => {
                let link = link.to_lowercase();
                wwns.iter().any(|wwn| link.ends_with(&format!("-fc-0x{wwn}-{}", format_lun(*lun))))
            }
            Disk::Named(wwids) => {
                let is_same = |wwid: &String| link.eq_ignore_ascii_case(&format!("scsi-{}", wwid.replace(' ', "_")));
                wwids.iter().any(is_same)
            }
        }
    }
}

/// Formats a LUN as `udev` does.
fn format_lun(lun: u64) -> String {
    match lun {
        0..256 => format!("lun-{lun}"),
        _ => format!("lun-0x{:04x}{:04x}00000000", lun & 0xffff, (lun >> 16) & 0xffff),
    }
}

/// The contents of a disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskContent {
    /// No known signature.
    Nothing,
    /// A file system of this type.
    FileSystem(String),
    /// Something else, such as partitions.
    Other(String),
}

/// Parses the result of `blkid`. Returns `None` if it could not probe the disk.
pub fn parse_blkid(code: Option<i32>, output: &str, stderr: &str) -> Option<DiskContent> {
    let value = |key: &str| output.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
    match code {
        Some(0) => match (value("TYPE"), value("PTTYPE")) {
            (Some(file_system), _) => Some(DiskContent::FileSystem(file_system.to_owned())),
            (None, Some(table)) => Some(DiskContent::Other(format!("a partition table ({table})"))),
            (None, None) => None,
        },
        // `blkid` also exits with 2 when it cannot read the disk, but then it prints an error.
        Some(2) if stderr.is_empty() => Some(DiskContent::Nothing),
        _ => None,
    }
}

/// How to prepare a disk for mounting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskAction {
    /// Mount the existing file system of this type.
    Mount(String),
    /// Create a file system of this type first.
    Format(String),
}

/// Decides how to prepare a disk. `fs_type` is the volume's `fsType`, which may be empty.
pub fn plan_action(disk_content: DiskContent, fs_type: &str, is_read_only: bool) -> Result<DiskAction, String> {
    if !fs_type.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return Err(format!("invalid fsType \"{fs_type}\""));
    }
    match disk_content {
        DiskContent::FileSystem(found) if fs_type.is_empty() || fs_type == found => Ok(DiskAction::Mount(found)),
        DiskContent::FileSystem(found) => Err(format!("the disk has file system {found}, but fsType is {fs_type}")),
        DiskContent::Other(found) => Err(format!("the disk has {found} instead of a file system")),
        DiskContent::Nothing if is_read_only => {
            Err("the disk has no file system and cannot be formatted, because readOnly is set".to_owned())
        }
        DiskContent::Nothing => {
            Ok(DiskAction::Format(if fs_type.is_empty() { DEFAULT_FS_TYPE } else { fs_type }.to_owned()))
        }
    }
}

/// Returns the `mkfs` options that precede the device name.
pub fn format_options(file_system: &str) -> &'static [&'static str] {
    match file_system {
        // Do not prompt, and reserve no blocks for root.
        "ext2" | "ext3" | "ext4" => &["-F", "-m0"],
        _ => &[],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_matches_the_links_of_all_its_paths() {
        let check = |driver: &str, handle: &str, link: &str, expect: bool| {
            let disk = Disk::read(driver, handle).unwrap();
            assert_eq!(disk.matches_link(link), expect, "{handle} {link}");
        };
        let iqn = "iqn.2001-04.com.example:a";
        let link = |portal: &str, end: &str| format!("ip-{portal}-iscsi-{iqn}-{end}");
        check(ISCSI, &format!("{iqn}/2"), &link("192.0.2.1:3260", "lun-2"), true);
        check(ISCSI, &format!("{iqn}/2"), &format!("pci-0000:01:00.0-{}", link("fd00::1:3260", "lun-2")), true);
        check(ISCSI, &format!("{iqn}/2"), &link("192.0.2.1:3260", "lun-2-part1"), false);
        check(ISCSI, &format!("{iqn}/2"), &link("192.0.2.1:3260", "lun-12"), false);
        check(ISCSI, &format!("{iqn}/256"), &link("192.0.2.1:3260", "lun-0x0100000000000000"), true);
        check(FC, "500a,500b/0", "pci-0000:41:00.0-fc-0x500b-lun-0", true);
        check(FC, "500a/1", "pci-0000:41:00.0-fc-0x500a-lun-0", false);
        check(FC, "3600 a", "scsi-3600_A", true);
        for (driver, handle) in [(ISCSI, iqn), (ISCSI, "iqn/x"), (FC, ""), (FC, "/0"), ("d.example.com", "a/0")] {
            assert_eq!(Disk::read(driver, handle), None, "{driver} {handle}");
        }
    }

    #[test]
    fn only_a_blank_disk_is_formatted() {
        let check = |code, output, stderr, fs_type, expect: Option<Result<DiskAction, &str>>| {
            let found =
                parse_blkid(Some(code), output, stderr).map(|disk_content| plan_action(disk_content, fs_type, false));
            assert_eq!(found, expect.map(|expect| expect.map_err(str::to_owned)), "{output}");
        };
        check(2, "", "", "", Some(Ok(DiskAction::Format("ext4".into()))));
        check(2, "", "", "xfs", Some(Ok(DiskAction::Format("xfs".into()))));
        check(2, "", "blkid: error: /dev/sdb: Input/output error", "", None);
        check(8, "", "", "", None);
        check(0, "DEVNAME=/dev/sdb\nTYPE=xfs\n", "", "", Some(Ok(DiskAction::Mount("xfs".into()))));
        let other = "the disk has file system xfs, but fsType is ext4";
        check(0, "TYPE=xfs\n", "", "ext4", Some(Err(other)));
        check(0, "PTTYPE=gpt\n", "", "", Some(Err("the disk has a partition table (gpt) instead of a file system")));
        assert!(plan_action(DiskContent::Nothing, "", true).is_err());
        assert!(plan_action(DiskContent::Nothing, "ext4/../../evil", false).is_err());
    }
}
