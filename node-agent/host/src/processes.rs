//! Inspects processes through `/proc`: finds Xebec's daemons and the owner of a socket.

use std::fs;
use std::path::Path;

/// Returns the PIDs of all processes.
pub fn all() -> impl Iterator<Item = u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// Returns the process in this network namespace that runs `xebec COMMAND`, such as `server`.
pub fn daemon(command: &str) -> Option<u32> {
    let network = fs::read_link("/proc/thread-self/ns/net").ok()?;
    let in_same_netns = |pid: u32| fs::read_link(format!("/proc/{pid}/ns/net")).is_ok_and(|other| other == network);
    all().find(|pid| is_daemon(*pid, command) && in_same_netns(*pid))
}

/// Whether the process `pid` runs `xebec COMMAND`.
pub fn is_daemon(pid: u32, command: &str) -> bool {
    let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let line = String::from_utf8_lossy(&line);
    let mut args = line.split('\0');
    let binary = args.next().and_then(|binary| Path::new(binary).file_name()?.to_str());
    binary.is_some_and(|name| name.starts_with("xebec")) && args.next() == Some(command)
}

/// Returns the process that has the socket with this inode open.
pub fn socket_owner(inode: u64) -> Option<u32> {
    let target = format!("socket:[{inode}]");
    all().find(|pid| {
        let mut descriptors = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
        descriptors.any(|entry| fs::read_link(entry.path()).is_ok_and(|link| link == Path::new(&target)))
    })
}

/// Describes a process, for example `nginx (process 812)`. Its arguments are omitted, since they may contain secrets.
pub fn describe(pid: u32) -> String {
    format!("{} (process {pid})", crate::files::read_line(&format!("/proc/{pid}/comm")).escape_debug())
}
