//! Helpers for files that other processes write, and that may not exist.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

/// Reads at most `max_bytes` bytes of a text file; its writer may have written gigabytes.
pub fn read_prefix(path: &Path, max_bytes: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take(max_bytes).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Removes a file. It is not an error if the file does not exist.
pub fn remove(path: &Path) -> io::Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Reads a single-line file. Returns an empty string if it cannot be read.
pub fn read_line(path: &str) -> String {
    std::fs::read_to_string(path).unwrap_or_default().trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_prefix_of_an_endless_file_is_read() {
        assert_eq!(read_prefix(Path::new("/dev/zero"), 4096).map(|text| text.len()).ok(), Some(4096));
    }

    #[test]
    fn removing_a_missing_file_succeeds() {
        let dir = tempfile::tempdir().unwrap();
        assert!(remove(&dir.path().join("gone")).is_ok() && remove(dir.path()).is_err());
    }
}
