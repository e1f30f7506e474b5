//! Builds a reproducible image layer: a tar archive without timestamps or owners, so that the same content has the same
//! digest.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, Result};
use tar::{Builder, EntryType, Header};

use super::archive::Blob;
use super::read;
use crate::command::output;

/// A layer under construction. Paths are relative to its root and have no leading slash.
pub struct Layer {
    tar: Builder<Vec<u8>>,
    libraries: BTreeSet<String>,
}

impl Default for Layer {
    fn default() -> Layer {
        Layer::new()
    }
}

impl Layer {
    pub fn new() -> Layer {
        Layer { tar: Builder::new(Vec::new()), libraries: BTreeSet::new() }
    }

    /// Adds a directory.
    pub fn dir(&mut self, path: &str, mode: u32) -> Result<()> {
        let mut header = header(EntryType::Directory, mode, 0);
        self.tar.append_data(&mut header, path, std::io::empty()).with_context(|| format!("add {path}"))
    }

    pub fn file(&mut self, path: &str, bytes: &[u8], mode: u32) -> Result<()> {
        let mut header = header(EntryType::Regular, mode, bytes.len());
        self.tar.append_data(&mut header, path, bytes).with_context(|| format!("add {path}"))
    }

    /// Adds an executable and any shared libraries that it needs, at the paths that they have on this machine.
    pub fn executable(&mut self, path: &str, binary: &Path) -> Result<()> {
        self.file(path, &read(binary)?, 0o755)?;
        let ldd_output = output("ldd", &[binary])?;
        for library in libraries(&String::from_utf8_lossy(&ldd_output.stdout)) {
            if self.libraries.insert(library.to_owned()) {
                // A relative search path yields `..`, which an archive must not contain.
                self.file(library.replace("/bin/../", "/").trim_start_matches('/'), &read(Path::new(library))?, 0o755)?;
            }
        }
        Ok(())
    }

    /// Adds a symbolic link.
    pub fn link(&mut self, path: &str, target: &str) -> Result<()> {
        let mut header = header(EntryType::Symlink, 0o777, 0);
        self.tar.append_link(&mut header, path, target).with_context(|| format!("add {path}"))
    }

    /// Returns the finished layer.
    pub fn finish(self) -> Result<Blob> {
        self.tar.into_inner().map(Blob::new).context("finish a layer")
    }
}

fn header(kind: EntryType, mode: u32, size: usize) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(mode);
    header.set_size(size as u64);
    header.set_mtime(0);
    header.set_uid(0);
    header.set_gid(0);
    header
}

/// Parses the library paths from `ldd` output. A line is `libc.so.6 => /lib/libc.so.6 (0x…)` or just a path.
fn libraries(ldd_output: &str) -> Vec<&str> {
    ldd_output.lines().filter_map(|line| line.split_ascii_whitespace().find(|word| word.starts_with('/'))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn libraries_are_parsed_from_ldd_output() {
        let ldd_output =
            "\tlinux-vdso.so.1 (0x7ffe)\n\tlibc.so.6 => /lib/libc.so.6 (0x7f1)\n\t/lib64/ld.so.2 (0x7f2)\n";
        assert_eq!(libraries(ldd_output), ["/lib/libc.so.6", "/lib64/ld.so.2"]);
    }
}
