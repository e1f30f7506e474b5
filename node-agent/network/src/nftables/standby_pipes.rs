//! The named pipes from which the owners of the standby tables (`standby.rs`) read their commands, one for each slot.
//!
//! An owner exits when its pipe has no writer left, so the pipes determine the lifetime of the copies. The agent is one
//! writer. The DNS standby is the other: it outlives the agent, and exits when an agent of an older version starts,
//! which would never update or remove the copies.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;
use xebec_node_plan::network::nft::standby::StandbySlot;
use xebec_node_plan::network::table::TABLE;

/// Keeps the standby tables of current and future agents with the same data directory alive until it is dropped.
#[derive(Debug)]
pub struct StandbyLease {
    _writers: [File; 2],
}

impl StandbyLease {
    /// Takes a lease, whether or not there are standby tables yet.
    pub fn take(data_dir: &Path) -> io::Result<StandbyLease> {
        let [first, second] = StandbySlot::ALL.map(|slot| CommandPipe::new(data_dir, slot).writer());
        Ok(StandbyLease { _writers: [first?, second?] })
    }

    /// Removes the pipes, after all processes that used them have been stopped.
    pub fn clear(data_dir: &Path) -> io::Result<()> {
        if !directory(data_dir).is_dir() {
            return Ok(());
        }
        for slot in StandbySlot::ALL {
            xebec_node_host::files::remove(&CommandPipe::new(data_dir, slot).path)?;
        }
        // The directory stays if it contains other files.
        std::fs::remove_dir(directory(data_dir)).ok();
        Ok(())
    }
}

pub(crate) fn directory(data_dir: &Path) -> PathBuf {
    data_dir.join("nft")
}

/// The pipe of one slot. No method waits for another process.
pub(crate) struct CommandPipe {
    directory: PathBuf,
    path: PathBuf,
}

impl CommandPipe {
    pub(crate) fn new(data_dir: &Path, slot: StandbySlot) -> CommandPipe {
        let directory = directory(data_dir);
        CommandPipe { path: directory.join(slot.table(TABLE)), directory }
    }

    /// Opens the blocking read end and the non-blocking write end for a new owner.
    pub(crate) fn open(&self) -> io::Result<(File, File)> {
        let writer = self.writer()?;
        // A lease preserves what the previous owner left unread, such as a `quit`.
        match io::copy(&mut non_blocking().read(true).open(&self.path)?, &mut io::sink()) {
            Err(error) if error.kind() != ErrorKind::WouldBlock => Err(error),
            _ => Ok((File::open(&self.path)?, writer)),
        }
    }

    pub(crate) fn has_owner(&self) -> bool {
        // Fails without a reader.
        non_blocking().write(true).open(&self.path).is_ok()
    }

    /// Makes the owner exit, if there is one.
    pub(crate) fn send_quit(&self) {
        non_blocking().write(true).open(&self.path).and_then(|mut pipe| pipe.write_all(b"quit\n")).ok();
    }

    /// Opens the write end, creating the pipe if it is missing.
    fn writer(&self) -> io::Result<File> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.directory)?;
        match mkfifo(self.path.as_path(), Mode::S_IRUSR | Mode::S_IWUSR) {
            Ok(()) | Err(Errno::EEXIST) => {}
            Err(errno) => return Err(errno.into()),
        }
        // The write end can only be opened while there is a reader.
        let _reader = non_blocking().read(true).open(&self.path)?;
        non_blocking().write(true).open(&self.path)
    }
}

fn non_blocking() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.custom_flags(libc::O_NONBLOCK);
    options
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};

    use super::*;

    #[test]
    fn a_new_owner_does_not_read_the_commands_for_the_previous_one() {
        let data = tempfile::tempdir().unwrap();
        let (_lease, pipe) =
            (StandbyLease::take(data.path()).unwrap(), CommandPipe::new(data.path(), StandbySlot::First));
        let previous = pipe.open().unwrap();
        assert!(pipe.has_owner());
        pipe.send_quit();
        drop(previous);
        let (reader, mut writer) = pipe.open().unwrap();
        writer.write_all(b"list tables\n").unwrap();
        assert_eq!(BufReader::new(reader).lines().next().unwrap().unwrap(), "list tables");
        StandbyLease::clear(data.path()).unwrap();
        assert!(!directory(data.path()).exists());
    }
}
