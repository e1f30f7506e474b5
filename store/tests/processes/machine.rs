//! Fault injection fixtures that need root: file systems that can lose power or fill up, and hosts that can be
//! partitioned.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};

/// Runs a command and asserts that it succeeds.
pub(crate) fn run(binary: &str, arguments: &[&str]) {
    let output = Command::new(binary).args(arguments).output();
    let output = output.unwrap_or_else(|error| panic!("this test needs {binary} (`cargo xtask setup`): {error}"));
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{binary} {arguments:?}: {stderr}");
}

fn path_str(path: &Path) -> &str {
    path.to_str().expect("test paths are UTF-8")
}

/// A dedicated file system for one member.
pub(crate) struct Volume {
    mount_point: PathBuf,
    /// Number of times power has been restored. Part of the image's file name.
    generation: AtomicU64,
}

impl Volume {
    /// Creates an ext4 image file and mounts it on a loop device.
    pub(crate) fn ext4(parent_dir: &Path, name: &str, bytes: u64) -> Volume {
        let volume = Volume { mount_point: parent_dir.join(name), generation: AtomicU64::new(0) };
        let image = volume.image();
        std::fs::File::create(&image).and_then(|file| file.set_len(bytes)).expect("create the image file");
        run("mkfs.ext4", &["-q", "-F", "-J", "size=4", path_str(&image)]);
        volume.mount();
        volume
    }

    /// Mounts a tmpfs.
    pub(crate) fn tmpfs(parent_dir: &Path, name: &str, bytes: u64) -> Volume {
        let mount_point = parent_dir.join(name);
        std::fs::create_dir_all(&mount_point).expect("create the mount point");
        run("mount", &["-t", "tmpfs", "-o", &format!("size={bytes}"), "tmpfs", path_str(&mount_point)]);
        Volume { mount_point, generation: AtomicU64::new(0) }
    }

    fn image(&self) -> PathBuf {
        self.mount_point.with_extension(format!("{}.img", self.generation.load(Ordering::Relaxed)))
    }

    fn mount(&self) {
        std::fs::create_dir_all(&self.mount_point).expect("create the mount point");
        run("mount", &["-o", "loop", path_str(&self.image()), path_str(&self.mount_point)]);
    }

    /// Resizes a tmpfs to `bytes`.
    pub(crate) fn grow(&self, bytes: u64) {
        run("mount", &["-o", &format!("remount,size={bytes}"), path_str(&self.mount_point)]);
    }

    pub(crate) fn mount_point(&self) -> &Path {
        &self.mount_point
    }

    /// Simulates power loss: the file system accepts no more writes, and all unflushed data is lost, including the
    /// journal's.
    pub(crate) fn cut_power(&self) {
        // EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH.
        let script =
            r#"open(my $d, "<", $ARGV[0]) or die $!; my $f = pack("L", 2); ioctl($d, 0x8004587d, $f) or die $!"#;
        run("perl", &["-e", script, path_str(&self.mount_point)]);
    }

    /// Simulates power returning. Mounts a copy of the image, because a mount namespace created in the meantime keeps
    /// the old, shut-down file system alive.
    pub(crate) fn restore_power(&self) {
        run("umount", &[path_str(&self.mount_point)]);
        let old = self.image();
        self.generation.fetch_add(1, Ordering::Relaxed);
        run("cp", &["--sparse=always", path_str(&old), path_str(&self.image())]);
        std::fs::remove_file(old).expect("remove the old image");
        self.mount();
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        // Ignore errors: the test may have failed while the volume was unmounted.
        drop(Command::new("umount").args(["--lazy", path_str(&self.mount_point)]).output());
    }
}

/// Three network namespaces connected by a bridge, isolated from the host's network.
pub(crate) struct Hosts {
    names: [String; 3],
    switch: String,
}

impl Hosts {
    pub(crate) fn new() -> Hosts {
        let pid = std::process::id();
        let hosts =
            Hosts { names: [1, 2, 3].map(|n| format!("xebec-store-{pid}-{n}")), switch: format!("xebec-store-{pid}") };
        run("ip", &["netns", "add", &hosts.switch]);
        run("ip", &["-n", &hosts.switch, "link", "add", "switch", "type", "bridge"]);
        run("ip", &["-n", &hosts.switch, "link", "set", "switch", "up"]);
        (0..3).for_each(|at| hosts.connect_host(at));
        hosts
    }

    fn connect_host(&self, at: usize) {
        let (host, switch, port) = (&*self.names[at], &*self.switch, format!("port{at}"));
        run("ip", &["netns", "add", host]);
        run("ip", &["-n", host, "link", "add", "wire", "type", "veth", "peer", "name", &port, "netns", switch]);
        run("ip", &["-n", switch, "link", "set", &port, "master", "switch", "up"]);
        run("ip", &["-n", host, "address", "add", &format!("{}/24", address(at)), "dev", "wire"]);
        run("ip", &["-n", host, "link", "set", "wire", "up"]);
        run("ip", &["-n", host, "link", "set", "lo", "up"]);
        self.nft(at, "add table ip cut");
        self.nft(at, "add chain ip cut in { type filter hook input priority 0; }");
    }

    /// Returns the namespace and address for each member.
    pub(crate) fn namespaces(&self) -> [(String, SocketAddr); 3] {
        [0, 1, 2].map(|at| {
            (self.names[at].clone(), format!("{}:7000", address(at)).parse().expect("the socket address is valid"))
        })
    }

    /// Drops all packets from `from` to `to`.
    pub(crate) fn cut(&self, from: usize, to: usize) {
        self.nft(to, &format!("add rule ip cut in ip saddr {} drop", address(from)));
    }

    /// Drops the given percentage of packets between all hosts.
    pub(crate) fn drop_packets(&self, percent: u32) {
        let rule = format!("add rule ip cut in iifname wire numgen random mod 100 < {percent} drop");
        (0..3).for_each(|at| self.nft(at, &rule));
    }

    /// Removes all partitions and packet loss.
    pub(crate) fn heal(&self) {
        (0..3).for_each(|at| self.nft(at, "flush chain ip cut in"));
    }

    fn nft(&self, at: usize, command: &str) {
        run("ip", &["netns", "exec", &self.names[at], "nft", command]);
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        for name in self.names.iter().chain([&self.switch]) {
            // Ignore errors: the test may have failed before the namespace was created.
            drop(Command::new("ip").args(["netns", "delete", name]).output());
        }
    }
}

fn address(at: usize) -> String {
    format!("10.77.0.{}", at + 1)
}
