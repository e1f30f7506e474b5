//! Starts and stops child processes and measures their resource usage.

use std::fs::File;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, SysconfVar, sysconf};

/// Grace period after SIGTERM before a server is killed.
const STOP_GRACE_PERIOD: Duration = Duration::from_secs(10);

/// A running server; killed when dropped.
pub struct Process {
    child: Child,
}

/// Memory and CPU usage of one or more processes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Resident set size (RSS), in bytes. The kernel records a peak only for this one.
    pub resident: u64,
    /// Peak RSS since the start or since [`Process::reset_peak`].
    pub peak: u64,
    /// Proportional set size (PSS), in bytes: a shared page is divided among the processes that map it, so sums are meaningful.
    pub proportional: u64,
    /// The part of the PSS that no file backs.
    pub anonymous: u64,
    /// CPU time so far.
    pub cpu: Duration,
}

impl Process {
    /// Starts the command with its output appended to `log`. The child is killed when this process exits, for whatever
    /// reason.
    pub fn start(command: &Command, log: &Path) -> Result<Process> {
        let open = || File::options().create(true).append(true).open(log);
        let (out, err) =
            open().and_then(|out| Ok((out, open()?))).with_context(|| format!("open {}", log.display()))?;
        // setpriv execs the binary, so the PID is that of the server.
        let child = Command::new("setpriv")
            .args(["--pdeathsig", "KILL", "--"])
            .arg(command.get_program())
            .args(command.get_args())
            .envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))))
            .stdin(Stdio::null())
            .stdout(out)
            .stderr(err)
            .spawn();
        Ok(Process { child: child.with_context(|| format!("start {}", command.get_program().display()))? })
    }

    /// Returns an error if the process has exited.
    pub fn check(&mut self) -> Result<()> {
        match self.child.try_wait().context("check the status of a server")? {
            None => Ok(()),
            Some(status) => bail!("a server exited ({status})"),
        }
    }

    pub fn usage(&self) -> Result<Usage> {
        Usage::of(self.child.id())
    }

    /// Resets [`Usage::peak`].
    pub fn reset_peak(&self) -> Result<()> {
        Usage::reset_peak(self.child.id())
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub fn kill(&mut self) -> Result<()> {
        self.child.kill().context("kill a server")?;
        self.child.wait().map(drop).context("wait for a killed server")
    }

    /// Sends SIGTERM, then SIGKILL after the grace period.
    pub fn stop(&mut self) -> Result<()> {
        let id = Pid::from_raw(i32::try_from(self.child.id()).context("convert the process ID")?);
        kill(id, Signal::SIGTERM).context("stop a server")?;
        let deadline = Instant::now() + STOP_GRACE_PERIOD;
        while Instant::now() < deadline {
            if self.child.try_wait().context("wait for a server")?.is_some() {
                return Ok(());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        self.kill()
    }
}

impl Usage {
    /// Reads the usage of the process with this PID.
    pub(crate) fn of(id: u32) -> Result<Usage> {
        let status = std::fs::read_to_string(format!("/proc/{id}/status")).context("read a server's memory")?;
        let resident = field_bytes(&status, "VmRSS:");
        let peak = field_bytes(&status, "VmHWM:").max(resident);
        let rollup = std::fs::read_to_string(format!("/proc/{id}/smaps_rollup")).context("read a server's PSS")?;
        let (proportional, anonymous) = (field_bytes(&rollup, "Pss:"), field_bytes(&rollup, "Pss_Anon:"));
        Ok(Usage { resident, peak, proportional, anonymous, cpu: cpu_time(&read_stat(id)?, 2)? })
    }

    /// Reads the usage of each running child of `parent`, sorted by the first two words of the command line.
    pub(crate) fn of_children(parent: u32) -> Result<Vec<(String, Usage)>> {
        let processes = std::fs::read_dir("/proc").context("list processes")?;
        let ids = processes.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<u32>().ok());
        // A process that exits meanwhile is left out.
        let children = ids.filter(|id| parent_of(*id) == Some(parent));
        let mut children: Vec<_> = children.filter_map(|id| Some((command_of(id)?, Usage::of(id).ok()?))).collect();
        children.sort_by(|a, b| a.0.cmp(&b.0));
        Ok(children)
    }

    /// Returns the CPU time of the process with this PID, including its exited descendants.
    pub(crate) fn cpu_with_children(id: u32) -> Result<Duration> {
        cpu_time(&read_stat(id)?, 4)
    }

    /// Resets the peak RSS of the process with this PID.
    pub(crate) fn reset_peak(id: u32) -> Result<()> {
        const RESET_PEAK_RSS: &str = "5";
        std::fs::write(format!("/proc/{id}/clear_refs"), RESET_PEAK_RSS).context("reset a server's peak RSS")
    }
}

fn read_stat(id: u32) -> Result<String> {
    std::fs::read_to_string(format!("/proc/{id}/stat")).context("read a server's CPU time")
}

fn parent_of(id: u32) -> Option<u32> {
    let stat = read_stat(id).ok()?;
    stat.rsplit_once(") ")?.1.split(' ').nth(1)?.parse().ok()
}

/// None for a zombie, which has no command line.
fn command_of(id: u32) -> Option<String> {
    let line = std::fs::read_to_string(format!("/proc/{id}/cmdline")).ok().filter(|line| !line.is_empty())?;
    Some(line.split_terminator('\0').take(2).collect::<Vec<_>>().join(" "))
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Err(error) = self.kill() {
            tracing::debug!(%error, "server had already exited");
        }
    }
}

impl std::iter::Sum for Usage {
    fn sum<I: Iterator<Item = Usage>>(parts: I) -> Usage {
        parts.fold(Usage::default(), |sum, part| Usage {
            resident: sum.resident + part.resident,
            peak: sum.peak + part.peak,
            proportional: sum.proportional + part.proportional,
            anonymous: sum.anonymous + part.anonymous,
            cpu: sum.cpu + part.cpu,
        })
    }
}

fn field_bytes(status: &str, name: &str) -> u64 {
    let line = status.lines().find_map(|line| line.strip_prefix(name));
    let number = line.and_then(|line| line.split_whitespace().next()).and_then(|number| number.parse::<u64>().ok());
    number.unwrap_or_default() * 1024
}

/// Sums CPU times from `/proc/PID/stat`. User and system time are fields 14 and 15, followed by those of children.
/// Field 2 is a name in parentheses that may contain spaces.
fn cpu_time(stat: &str, fields: usize) -> Result<Duration> {
    let (_, rest) = stat.rsplit_once(") ").context("the stat file has no process name")?;
    let ticks: Vec<u64> = rest.split(' ').skip(11).take(fields).map_while(|field| field.parse().ok()).collect();
    ensure!(ticks.len() == fields, "the stat file lacks the CPU time fields");
    let per_second = sysconf(SysconfVar::CLK_TCK).ok().flatten().context("cannot read the clock tick rate")?;
    Ok(Duration::from_millis(ticks.iter().sum::<u64>() * 1000 / u64::try_from(per_second)?))
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};

    use super::*;

    #[test]
    fn parses_memory_and_cpu_fields_of_proc() {
        assert_eq!(field_bytes("Name:\tx\nVmRSS:\t    2048 kB\n", "VmRSS:"), 2 << 20);
        let stat = "7 (a (b) c) S 1 1 1 0 -1 4 10 0 0 0 150 50 200 100 20 0 4 0 100 1 1";
        assert_eq!([2, 4].map(|fields| cpu_time(stat, fields).unwrap()), [2, 5].map(Duration::from_secs));
        assert!(cpu_time("7 (a) S 1", 2).is_err());
    }

    #[test]
    fn of_children_reports_the_pss_of_a_child() {
        let mut child =
            Command::new("cat").args(["-u", "-"]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        // Once it has echoed a byte, it has fully started.
        child.stdin.as_mut().unwrap().write_all(b"x").unwrap();
        child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        let (own_children, grandchildren) = (Usage::of_children(std::process::id()), Usage::of_children(child.id()));
        // `wait` closes the child's stdin first.
        child.wait().unwrap();
        assert!(grandchildren.unwrap().is_empty());
        let (_, usage) = own_children.unwrap().into_iter().find(|(command, _)| command == "cat -u").unwrap();
        assert!(0 < usage.anonymous && usage.anonymous < usage.proportional, "{usage:?}");
    }
}
