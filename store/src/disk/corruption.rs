//! Classifies which read errors indicate corruption on disk.
//!
//! Corrupt data is discarded and rebuilt from other sources, so no other error may be mistaken for it: file descriptor
//! exhaustion, lack of memory, missing permissions, or a file from a newer release, which a downgrade must leave
//! intact. All of those make startup fail.

use std::io;

use nix::errno::Errno;

/// Whether the contents differ from what was written, or the disk cannot read them.
pub(crate) fn is_damage(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof)
        || error.raw_os_error() == Some(Errno::EIO as i32)
}

/// Returns the error for a file written by a newer release.
pub(crate) fn too_new(subject: &str, found: u32, known: u32) -> io::Error {
    let text = format!(
        "found {subject} of version {found}, but this binary supports only up to version {known}: run the \
             newer release again"
    );
    io::Error::new(io::ErrorKind::Unsupported, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_invalid_data_and_eio_count_as_damage() {
        let is_damage_errno = |errno: Errno| is_damage(&io::Error::from_raw_os_error(errno as i32));
        assert!(is_damage_errno(Errno::EIO) && is_damage(&io::ErrorKind::InvalidData.into()));
        assert!(is_damage(&io::ErrorKind::UnexpectedEof.into()), "a truncated file is corrupt");
        for errno in [Errno::EMFILE, Errno::ENFILE, Errno::ENOMEM, Errno::EACCES, Errno::EINTR] {
            assert!(!is_damage_errno(errno), "{errno}");
        }
        assert!(!is_damage(&too_new("a snapshot", 2, 1)));
    }
}
