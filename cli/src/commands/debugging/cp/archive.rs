//! Blocking tar packing and unpacking over channels of chunks.
//!
//! An archive from a container is untrusted: only regular files and directories are extracted, and only inside the
//! destination directory.

use std::io::{self, Read, Write};
use std::path::Path;

use anyhow::{Context, Result};
use tokio::sync::mpsc;
use xebec_proto::v1::ExecInput;
use xebec_proto::v1::exec_input::Input;

use crate::print;

const CHUNK_SIZE: usize = 32 * 1024;

/// Packs `from` under the name `name`, and sends it to the stdin of `tar`.
pub(super) fn pack(from: &Path, name: &str, to: mpsc::Sender<ExecInput>) -> Result<()> {
    let mut archive = tar::Builder::new(io::BufWriter::with_capacity(CHUNK_SIZE, StdinWriter(to.clone())));
    let packed =
        if from.is_dir() { archive.append_dir_all(name, from) } else { archive.append_path_with_name(from, name) };
    packed.with_context(|| format!("read {}", from.display()))?;
    archive.into_inner().and_then(|mut written| written.flush()).context("send the files")?;
    // If `tar` has already exited, there is nothing to close.
    to.blocking_send(ExecInput { input: Some(Input::StdinClosed(true)) }).ok();
    Ok(())
}

/// Extracts the received archive into `dir`.
pub(super) fn unpack(from: mpsc::Receiver<Vec<u8>>, dir: &Path) -> Result<()> {
    let mut archive = tar::Archive::new(StdoutReader { from, chunk: io::Cursor::default() });
    for entry in archive.entries().context("read the archive")? {
        let mut entry = entry.context("read the archive")?;
        let path = entry.path().context("read the archive")?.into_owned();
        let is_supported = entry.header().entry_type().is_file() || entry.header().entry_type().is_dir();
        let is_extracted = is_supported && entry.unpack_in(dir).with_context(|| format!("write {}", path.display()))?;
        if !is_extracted {
            eprintln!(
                "{}",
                print::escape(&format!(
                    "warning: skipping {}: it is a link, or is outside the destination",
                    path.display()
                ))
            );
        }
    }
    Ok(())
}

/// Writes to the stdin of a command in a container.
struct StdinWriter(mpsc::Sender<ExecInput>);

impl Write for StdinWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let frame = ExecInput { input: Some(Input::Stdin(bytes.to_vec().into())) };
        self.0.blocking_send(frame).map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Reads the stdout of a command in a container.
struct StdoutReader {
    from: mpsc::Receiver<Vec<u8>>,
    chunk: io::Cursor<Vec<u8>>,
}

impl Read for StdoutReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let length = self.chunk.read(buffer)?;
            if length > 0 || buffer.is_empty() {
                return Ok(length);
            }
            match self.from.blocking_recv() {
                Some(chunk) => self.chunk = io::Cursor::new(chunk),
                None => return Ok(0),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunked(archive: Vec<u8>) -> mpsc::Receiver<Vec<u8>> {
        let (chunks, receiver) = mpsc::channel(1000);
        for chunk in archive.chunks(100) {
            chunks.try_send(chunk.to_vec()).expect("the channel has capacity");
        }
        receiver
    }

    #[test]
    fn pack_and_unpack_round_trip() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let from = dir.path().join("from");
        std::fs::create_dir(&from).unwrap();
        std::fs::write(from.join("a"), "hello").unwrap();
        let (input, mut frames) = mpsc::channel(1000);
        pack(&from, "new", input).unwrap();
        let mut archive = Vec::new();
        while let Some(ExecInput { input: Some(Input::Stdin(bytes)) }) = frames.blocking_recv() {
            archive.extend_from_slice(&bytes);
        }
        unpack(chunked(archive), dir.path()).unwrap();
        assert_eq!(std::fs::read_to_string(dir.path().join("new/a")).unwrap(), "hello");
    }

    #[test]
    fn links_and_path_traversal_are_skipped() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let inner = dir.path().join("inner");
        std::fs::create_dir(&inner).unwrap();
        let mut archive = tar::Builder::new(Vec::new());
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(tar::EntryType::Symlink);
        header.set_size(0);
        archive.append_link(&mut header, "link", "..").unwrap();
        let mut header = tar::Header::new_gnu();
        header.set_size(1);
        header.set_mode(0o644);
        header.as_old_mut().name[..10].copy_from_slice(b"../escaped");
        header.set_cksum();
        archive.append(&header, &b"x"[..]).unwrap();
        unpack(chunked(archive.into_inner().unwrap()), &inner).expect("skipped entries are not an error");
        assert!(!inner.join("link").exists() && !dir.path().join("escaped").exists());
    }
}
