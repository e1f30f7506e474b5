//! Builds the package for Debian and its derivatives: an `ar` archive of the format version, the control data and the
//! files (deb(5)).

use anyhow::Result;

use super::archive::{Entry, tar};
use super::contents::ReleaseFile;
use super::platform::Platform;

/// The maintainer scripts that dpkg runs.
const SCRIPTS: [(&str, &str); 3] = [
    ("postinst", include_str!("scripts/postinst")),
    ("postrm", include_str!("scripts/postrm")),
    ("prerm", include_str!("scripts/prerm")),
];

/// Returns the package's file name.
pub(super) fn name(version: &str, platform: Platform) -> String {
    format!("xebec_{}_{}.deb", debian_version(version), platform.0)
}

/// Builds the package. `depends` lists the packages that the binary needs.
pub(super) fn package(
    version: &str,
    platform: Platform,
    depends: &[String],
    files: &[ReleaseFile],
    time: u64,
) -> Result<Vec<u8>> {
    let control = control(version, platform, depends, files, time);
    let mut control_entries = vec![Entry { path: "control".to_owned(), mode: 0o644, content: control.as_bytes() }];
    control_entries.extend(SCRIPTS.map(|(name, text)| Entry {
        path: name.to_owned(),
        mode: 0o755,
        content: text.as_bytes(),
    }));
    let data = files.iter().map(|file| Entry { path: file.installed.clone(), mode: file.mode, content: &file.content });
    let members = [
        ("debian-binary", b"2.0\n".to_vec()),
        ("control.tar.gz", tar(&control_entries, time)?),
        ("data.tar.gz", tar(&data.collect::<Vec<_>>(), time)?),
    ];
    Ok(ar(&members, time))
}

/// Uses `~` for pre-releases, because Debian would sort `1.0.0-rc.1` after `1.0.0`.
fn debian_version(version: &str) -> String {
    version.replace('-', "~")
}

/// The version includes the commit time, because apt skips a package whose version is already installed.
fn control(version: &str, platform: Platform, depends: &[String], files: &[ReleaseFile], time: u64) -> String {
    let depends = if depends.is_empty() { String::new() } else { format!("Depends: {}\n", depends.join(", ")) };
    let kibibytes = files.iter().map(|file| file.content.len().div_ceil(1024)).sum::<usize>();
    format!(
        "Package: xebec\n\
         Version: {}+{time}\n\
         Architecture: {}\n\
         Maintainer: The Xebec project\n\
         Installed-Size: {kibibytes}\n\
         {depends}\
         Recommends: apparmor, ca-certificates, containerd, nftables, restic, rsync, runc\n\
         Section: admin\n\
         Priority: optional\n\
         Description: Kubernetes-style cluster in one binary\n \
         Three masters with a replicated store of their own, workers on containerd,\n \
         and the Kubernetes API. Workers need what is recommended.\n",
        debian_version(version),
        platform.0,
    )
}

fn ar(members: &[(&str, Vec<u8>)], time: u64) -> Vec<u8> {
    let mut archive = b"!<arch>\n".to_vec();
    for (name, content) in members {
        let (owner, group, mode, size) = (0, 0, 100_644, content.len());
        archive.extend(format!("{name:<16}{time:<12}{owner:<6}{group:<6}{mode:<8}{size:<10}`\n").bytes());
        archive.extend(content);
        // Members start at even offsets.
        archive.extend((size % 2 == 1).then_some(b'\n'));
    }
    archive
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_written_as_ar_reads_them() {
        let written = ar(&[("debian-binary", b"2.0\n".to_vec()), ("odd", b"x".to_vec()), ("last", Vec::new())], 7);
        let expect = "!<arch>\n\
            debian-binary   7           0     0     100644  4         `\n2.0\n\
            odd             7           0     0     100644  1         `\nx\n\
            last            7           0     0     100644  0         `\n";
        assert_eq!(String::from_utf8(written).unwrap(), expect);
    }

    #[test]
    fn prerm_uninstalls_with_the_packaged_binary() {
        // An older binary may exist in /usr/local/bin, which comes first in most PATHs.
        let script = SCRIPTS.iter().find(|(name, _)| *name == "prerm").map(|(_, text)| *text);
        assert!(script.is_some_and(|text| text.contains("\n/usr/bin/xebec uninstall --keep-data --yes")), "{script:?}");
    }

    #[test]
    fn control_file_lists_version_size_and_dependencies() {
        let binary =
            ReleaseFile { installed: "usr/bin/xebec".to_owned(), archived: None, mode: 0o755, content: vec![0; 1500] };
        let depends = ["libc6 (>= 2.34)", "libgcc-s1"].map(str::to_owned);
        let control = control("1.0.0-rc.1", Platform("arm64"), &depends, &[binary], 7);
        let lines: Vec<&str> = control.lines().collect();
        let depends = "Depends: libc6 (>= 2.34), libgcc-s1";
        for line in ["Version: 1.0.0~rc.1+7", "Architecture: arm64", "Installed-Size: 2", depends] {
            assert!(lines.contains(&line), "{line} in\n{control}");
        }
        assert!(lines.iter().all(|line| line.starts_with(' ') || line.contains(": ")), "{control}");
    }
}
