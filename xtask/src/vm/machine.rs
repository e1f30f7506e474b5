//! One QEMU process. It emulates the CPU in software, so it needs no KVM, and it has no network device.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result};

use super::disks::Disks;

/// A reboot makes QEMU exit, so that the next boot gets its own kernel command line.
const QEMU_OPTIONS: &str = "-accel tcg -smp 1 -m 2048 -nodefaults -display none -nic none -no-reboot -serial stdio \
    -device nvme,drive=root,serial=root";
/// Only fatal kernel messages reach the console; others could split a result line.
const KERNEL_COMMAND_LINE: &str = "root=/dev/nvme0n1 rw console=ttyS0 quiet loglevel=1 panic=-1 mitigations=off";

/// A running machine.
pub(super) struct Machine {
    qemu: Child,
    log: PathBuf,
}

impl Machine {
    /// Starts the machine for the checks of `boot`. Its console and QEMU's own errors are written to `log`.
    pub(super) fn boot(disks: &Disks, boot: &str, log: &Path) -> Result<Machine> {
        let console = File::create(log).with_context(|| format!("write {}", log.display()))?;
        let errors = console.try_clone().with_context(|| format!("write {}", log.display()))?;
        // The kernel kills QEMU when this thread ends, however that happens.
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "qemu-system-x86_64"]).args(QEMU_OPTIONS.split_whitespace());
        command.arg("-kernel").arg(&disks.kernel).arg("-append").arg(format!("{KERNEL_COMMAND_LINE} checks={boot}"));
        // A power cut kills only QEMU, so data that the guest has flushed does not need to reach the host's disk.
        command.args(["-drive", &drive(&disks.root, "format=qcow2,if=none,id=root,cache=unsafe")]);
        command.args(["-drive", &drive(&disks.payload, "format=raw,if=virtio,readonly=on")]);
        let qemu = command.stdin(Stdio::null()).stdout(console).stderr(errors).spawn().context("start QEMU")?;
        Ok(Machine { qemu, log: log.to_owned() })
    }

    pub(super) fn is_running(&mut self) -> Result<bool> {
        Ok(self.qemu.try_wait().context("check whether QEMU runs")?.is_none())
    }

    /// Returns all console output since boot.
    pub(super) fn console(&self) -> Result<String> {
        let bytes = std::fs::read(&self.log).with_context(|| format!("read {}", self.log.display()))?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }
}

/// Cuts the power: whatever the machine has not written to its disk is lost.
impl Drop for Machine {
    fn drop(&mut self) {
        if let Err(error) = self.qemu.kill().and_then(|()| self.qemu.wait()) {
            eprintln!("failed to stop QEMU (process {}): {error}", self.qemu.id());
        }
    }
}

/// Formats a `-drive` argument. QEMU separates options with commas, so a comma in a value is doubled.
fn drive(file: &Path, options: &str) -> String {
    format!("file={},{options}", file.display().to_string().replace(',', ",,"))
}
