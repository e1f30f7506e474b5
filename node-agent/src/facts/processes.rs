//! The processes of this machine, as `/proc` shows them: which are Xebec's daemons, and which holds a socket.

use std::fs;
use std::path::Path;

/// The ids of all processes.
pub(super) fn all() -> impl Iterator<Item = u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// The process in this network namespace that runs `xebec COMMAND`, such as `server`.
pub fn daemon(command: &str) -> Option<u32> {
    let network = fs::read_link("/proc/thread-self/ns/net").ok()?;
    let is_here = |pid: u32| fs::read_link(format!("/proc/{pid}/ns/net")).is_ok_and(|other| other == network);
    all().find(|pid| is_daemon(*pid, command) && is_here(*pid))
}

/// Whether this process runs `xebec COMMAND`.
pub(super) fn is_daemon(pid: u32, command: &str) -> bool {
    let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let line = String::from_utf8_lossy(&line);
    let mut words = line.split('\0');
    let program = words.next().and_then(|program| Path::new(program).file_name()?.to_str());
    program.is_some_and(|name| name.starts_with("xebec")) && words.next() == Some(command)
}

/// The process that has the socket with this inode open.
pub(super) fn socket_owner(inode: u64) -> Option<u32> {
    let target = format!("socket:[{inode}]");
    all().find(|pid| {
        let mut descriptors = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
        descriptors.any(|entry| fs::read_link(entry.path()).is_ok_and(|link| link == Path::new(&target)))
    })
}

/// Such as `nginx (process 812)`. Its arguments are left out, since they may hold secrets.
pub(super) fn describe(pid: u32) -> String {
    format!("{} (process {pid})", super::system::line(&format!("/proc/{pid}/comm")).escape_debug())
}
