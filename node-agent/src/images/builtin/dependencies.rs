//! Finds a binary's runtime dependencies: the dynamic loader named in its ELF file, and the libraries that the loader
//! has loaded for it.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// The first bytes of a 64-bit little-endian ELF file.
const ELF_MAGIC: [u8; 6] = [0x7f, b'E', b'L', b'F', 2, 1];
/// Sizes of the ELF header and of one program header.
const ELF_HEADER_SIZE: usize = 64;
const PROGRAM_HEADER_SIZE: usize = 56;
/// `PT_INTERP`, the type of the segment that holds the loader's path.
const PT_INTERP: u64 = 3;
/// `PATH_MAX`; the kernel rejects longer paths.
const PATH_MAX: u64 = 4096;
/// The suffix that the kernel appends to the path of a file that was replaced while a process still uses it.
const DELETED_SUFFIX: &[u8] = b" (deleted)";

/// Returns a binary's dynamic loader, or `None` if it is statically linked or not an ELF file.
pub(super) fn loader(binary: &File) -> io::Result<Option<PathBuf>> {
    let header = read(binary, 0, ELF_HEADER_SIZE)?;
    if !header.starts_with(&ELF_MAGIC) {
        return Ok(None);
    }
    let (first, count) = (little_endian(&header[32..40]), little_endian(&header[56..58]));
    for index in 0..count {
        let segment = read(binary, first.saturating_add(index * PROGRAM_HEADER_SIZE as u64), PROGRAM_HEADER_SIZE)?;
        if little_endian(&segment[..4]) == PT_INTERP {
            let (offset, length) = (little_endian(&segment[8..16]), little_endian(&segment[32..40]));
            let length = usize::try_from(length.min(PATH_MAX)).expect("a path length fits in usize");
            let mut path = read(binary, offset, length)?;
            path.retain(|byte| *byte != 0);
            return Ok(Some(OsString::from_vec(path).into()));
        }
    }
    Ok(None)
}

fn read(file: &File, offset: u64, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    file.read_exact_at(&mut bytes, offset)?;
    Ok(bytes)
}

/// Decodes a little-endian integer.
fn little_endian(bytes: &[u8]) -> u64 {
    bytes.iter().rev().fold(0, |value, byte| (value << 8) | u64::from(*byte))
}

/// Returns the files other than `binary` that have executable mappings in `maps`, the text of `/proc/…/maps`.
pub(super) fn libraries(maps: &str, binary: &Path) -> BTreeSet<PathBuf> {
    let is_executable = |line: &&str| line.split(' ').nth(1).is_some_and(|permissions| permissions.contains('x'));
    let paths = maps.lines().filter(is_executable).filter_map(|line| Some(Path::new(&line[line.find('/')?..])));
    paths.map(strip_deleted_suffix).filter(|path| *path != binary).map(Path::to_owned).collect()
}

/// Strips the kernel's " (deleted)" suffix from a path. It appears when another file of the same name has replaced the
/// original.
pub(super) fn strip_deleted_suffix(path: &Path) -> &Path {
    let bytes = path.as_os_str().as_bytes();
    Path::new(std::ffi::OsStr::from_bytes(bytes.strip_suffix(DELETED_SUFFIX).unwrap_or(bytes)))
}

/// Returns the symlinks to a library in its own directory. When file names contain the version, a binary refers to its
/// libraries by such links.
pub(super) fn links_to(library: &Path) -> io::Result<Vec<PathBuf>> {
    let Some(dir) = library.parent() else { return Ok(Vec::new()) };
    let entries = std::fs::read_dir(dir)?.flatten();
    let links = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_symlink())).map(|entry| entry.path());
    Ok(links.filter(|link| link.canonicalize().is_ok_and(|target| target == library)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn libraries_are_the_files_with_executable_mappings() {
        let maps = "\
55d0c0000000-55d0c0100000 r--p 00000000 08:01 11                         /usr/bin/xebec (deleted)
55d0c0100000-55d0c0200000 r-xp 00100000 08:01 11                         /usr/bin/xebec (deleted)
7f0000000000-7f0000010000 rw-p 00000000 00:00 0
7f0000100000-7f0000200000 r-xp 00028000 08:01 12                         /usr/lib/libc.so.6
7f0000200000-7f0000300000 r--s 00000000 08:01 13                         /var/lib/xebec/data
7f0000300000-7f0000400000 r-xp 00028000 08:01 14                         /opt/a b/libm.so.6 (deleted)
7ffc00000000-7ffc00002000 r-xp 00000000 00:00 0                          [vdso]
";
        let found = libraries(maps, Path::new("/usr/bin/xebec"));
        assert_eq!(found, BTreeSet::from(["/usr/lib/libc.so.6".into(), "/opt/a b/libm.so.6".into()]));
    }

    /// Returns the loader of a file with this content.
    fn loader_in(bytes: &[u8]) -> Option<PathBuf> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), bytes).unwrap();
        loader(file.as_file()).unwrap()
    }

    #[test]
    fn loader_is_read_from_dynamically_linked_binaries_only() {
        let path = b"/lib64/ld.so\0";
        let segments = ELF_HEADER_SIZE as u64;
        let mut binary = ELF_MAGIC.to_vec();
        binary.resize(ELF_HEADER_SIZE, 0);
        binary[32..40].copy_from_slice(&segments.to_le_bytes());
        binary[56] = 2;
        binary.extend([1; PROGRAM_HEADER_SIZE]);
        let mut segment = [0; PROGRAM_HEADER_SIZE];
        segment[0] = 3;
        segment[8..16].copy_from_slice(&(segments + 2 * PROGRAM_HEADER_SIZE as u64).to_le_bytes());
        segment[32..40].copy_from_slice(&(path.len() as u64).to_le_bytes());
        binary.extend(segment);
        binary.extend(path);
        assert_eq!(loader_in(&binary), Some("/lib64/ld.so".into()));
        assert_eq!(loader_in(&crate::sandbox::init::executable()), None);
        assert_eq!(loader_in(&[b' '; ELF_HEADER_SIZE]), None);
    }

    #[test]
    fn symlinks_to_a_library_are_found() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().canonicalize().unwrap();
        std::fs::write(dir.join("libc-2.28.so"), "").unwrap();
        std::fs::write(dir.join("libm-2.28.so"), "").unwrap();
        for (target, link) in [("libc-2.28.so", "libc.so.6"), ("libm-2.28.so", "libm.so.6"), ("nothing", "lost")] {
            std::os::unix::fs::symlink(target, dir.join(link)).unwrap();
        }
        assert_eq!(links_to(&dir.join("libc-2.28.so")).unwrap(), [dir.join("libc.so.6")]);
    }
}
