//! Test harness: runs masters as processes, each in its own directory, and runs commands against them.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;
use xebec_test_support::wait;

/// Timeout for a master to start, stop or observe a change.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// A set of master processes, killed on drop.
pub(crate) struct Masters {
    home: TempDir,
    running: BTreeMap<String, Child>,
    /// Variables for masters and commands.
    pub(crate) environment: Vec<(&'static str, String)>,
}

/// The result of a command.
pub(crate) struct CommandResult {
    pub(crate) success: bool,
    /// The exit code, or `None` if the process was killed by a signal.
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

/// Retries `attempt` until it succeeds.
pub(crate) fn until<T>(description: &str, mut attempt: impl FnMut() -> Result<T, String>) -> T {
    wait::until(description, WAIT_TIMEOUT, || attempt().map_err(wait::reason))
        .unwrap_or_else(|error| panic!("{error:#}"))
}

/// Splits a table into cells, which are separated by at least two spaces. The first row is the header.
pub(crate) fn cells(table: &str) -> Vec<Vec<String>> {
    let row = |line: &str| line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).map(str::to_owned).collect();
    table.lines().map(row).collect()
}

impl Masters {
    /// Creates a harness with no masters.
    pub(crate) fn empty() -> Masters {
        Masters {
            home: tempfile::tempdir().expect("create a temporary directory"),
            running: BTreeMap::new(),
            environment: Vec::new(),
        }
    }

    /// Starts a cluster of three masters: m1, m2 and m3.
    pub(crate) fn start_three() -> Masters {
        let mut masters = Masters::empty();
        masters.start("m1", &["--cluster-init"]);
        masters.wait_for_voters("m1", 1);
        for (index, name) in ["m2", "m3"].into_iter().enumerate() {
            masters.join(name);
            masters.wait_for_voters("m1", index + 2);
        }
        masters
    }

    /// Returns a path in this test's temporary directory.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// Returns a master's data directory.
    pub(crate) fn dir(&self, name: &str) -> PathBuf {
        self.path(name)
    }

    /// Starts a new master on free ports.
    pub(crate) fn start(&mut self, name: &str, flags: &[&str]) {
        self.spawn(name, &new_master_flags(name, flags), self.outputs(name));
    }

    /// Like `start`, but the master's output goes to a closed pipe.
    pub(crate) fn start_with_closed_output(&mut self, name: &str, flags: &[&str]) {
        let (reader, writer) = std::io::pipe().expect("create a pipe");
        drop(reader);
        let other = writer.try_clone().expect("clone the pipe");
        self.spawn(name, &new_master_flags(name, flags), [writer.into(), other.into()]);
    }

    /// Installs a master under its own root directory, simulating another machine with systemd.
    pub(crate) fn install(&self, name: &str, flags: &[&str]) {
        let root = self.root(name);
        for (dir, file) in [("usr/lib/systemd", "systemd"), ("usr/local/bin", "xebec")] {
            std::fs::create_dir_all(root.join(dir)).expect("create the directory");
            // Link the binary instead of letting the installer copy it, because it is large.
            symlink(env!("CARGO_BIN_EXE_xebec"), root.join(dir).join(file)).expect("create the symlink");
        }
        let paths = [root, self.dir(name), self.path(&format!("{name}.kubeconfig"))];
        let [root, data_dir, kubeconfig] = paths.map(|path| path.display().to_string());
        let fixed = ["install", "server", "--root", &root, "--data-dir", &data_dir, "--write-kubeconfig", &kubeconfig];
        self.run(name, &[&fixed[..], &new_master_flags(name, flags)].concat());
    }

    /// Starts an installed master with the configuration written for its service.
    pub(crate) fn start_installed(&mut self, name: &str) {
        let settings = self.root(name).join("etc/xebec/server.yaml").display().to_string();
        self.spawn(name, &["--config", &settings], self.outputs(name));
    }

    fn root(&self, name: &str) -> PathBuf {
        self.path(&format!("{name}.root"))
    }

    /// Starts a new master that joins through m1.
    pub(crate) fn join(&mut self, name: &str) {
        let token = self.run("m1", &["token", "create", "--role", "server"]);
        let server = self.api_url("m1");
        self.start(name, &["--server", &server, "--token", token.trim()]);
    }

    /// Restarts a master from its existing data directory.
    pub(crate) fn restart(&mut self, name: &str) {
        self.restart_with(name, &[]);
    }

    /// Starts a master with only these flags and its data directory.
    pub(crate) fn restart_with(&mut self, name: &str, flags: &[&str]) {
        self.spawn(name, flags, self.outputs(name));
    }

    /// Starts `xebec dev` with an empty PATH, so that it cannot run pods on any machine.
    pub(crate) fn start_dev(&mut self, name: &str, flags: &[&str]) {
        let mut command = xebec_command(self.home.path());
        command.env("PATH", "/nonexistent").arg("dev").args(flags);
        self.spawn_command(name, command, self.outputs(name));
    }

    fn spawn(&mut self, name: &str, arguments: &[&str], outputs: [Stdio; 2]) {
        let mut command = xebec_command(self.home.path());
        command.arg("server").arg("--data-dir").arg(self.dir(name)).args(arguments);
        self.spawn_command(name, command, outputs);
    }

    fn spawn_command(&mut self, name: &str, mut command: Command, [output, errors]: [Stdio; 2]) {
        command.envs(self.environment.clone());
        let child = command.stdout(output).stderr(errors).spawn().expect("the binary starts");
        let before = self.running.insert(name.to_owned(), child);
        assert!(before.is_none(), "{name} is already running");
    }

    /// Returns stdout and stderr handles that both append to the master's log.
    fn outputs(&self, name: &str) -> [Stdio; 2] {
        let log = File::options().create(true).append(true).open(self.log(name)).expect("open the log file");
        let other = log.try_clone().expect("clone the log file handle");
        [log.into(), other.into()]
    }

    fn log(&self, name: &str) -> PathBuf {
        self.path(&format!("{name}.log"))
    }

    /// Returns the master's whole log.
    pub(crate) fn read_log(&self, name: &str) -> String {
        std::fs::read_to_string(self.log(name)).expect("read the log file")
    }

    /// Kills a master with SIGKILL.
    pub(crate) fn kill(&mut self, name: &str) {
        let mut child = self.running.remove(name).expect("the master is running");
        child.kill().and_then(|()| child.wait()).expect("kill the master");
    }

    /// Waits for a master to exit on its own. Returns its exit status and last log line.
    pub(crate) fn wait_for_exit(&mut self, name: &str) -> (ExitStatus, String) {
        let mut child = self.running.remove(name).expect("the master was started");
        let status = until(&format!("{name} exits"), || {
            child.try_wait().map_err(|error| error.to_string())?.ok_or_else(|| "still running".to_owned())
        });
        (status, self.read_log(name).lines().last().unwrap_or_default().to_owned())
    }

    /// Runs a command against a master as its admin. There is no failover, because without a home directory the other
    /// masters are not cached.
    pub(crate) fn try_run(&self, master: &str, args: &[&str]) -> CommandResult {
        self.try_run_as(&self.dir(master).join("admin.kubeconfig"), args)
    }

    /// Like `try_run`, as the user of another kubeconfig.
    pub(crate) fn try_run_as(&self, kubeconfig: &Path, args: &[&str]) -> CommandResult {
        let mut command = xebec_command(self.home.path());
        command.env("HOME", "/dev/null").envs(self.environment.clone()).args(args);
        command.arg("--kubeconfig").arg(kubeconfig);
        let result = command.output().expect("the binary starts");
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("the output is UTF-8");
        let (success, code) = (result.status.success(), result.status.code());
        CommandResult { success, code, stdout: text(result.stdout), stderr: text(result.stderr) }
    }

    /// Like `ask`, but asserts success and returns standard output.
    pub(crate) fn run(&self, master: &str, args: &[&str]) -> String {
        let result = self.try_run(master, args);
        assert!(result.success, "xebec {}: {}{}", args.join(" "), result.stdout, result.stderr);
        result.stdout
    }

    /// Like `run`, but requests and parses JSON output.
    pub(crate) fn json(&self, master: &str, args: &[&str]) -> Value {
        let text = self.run(master, &[args, &["--output", "json"]].concat());
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text}"))
    }

    /// Returns the `https://host:port` of a master's API.
    pub(crate) fn api_url(&self, name: &str) -> String {
        let text = std::fs::read_to_string(self.dir(name).join("admin.kubeconfig")).expect("read the admin kubeconfig");
        let server = text.lines().find_map(|line| line.trim().strip_prefix("server: "));
        server.expect("a kubeconfig names a server").to_owned()
    }

    /// Waits until a master reports a leader and exactly `count` members, all of them reachable voters.
    pub(crate) fn wait_for_voters(&self, master: &str, count: usize) {
        until(&format!("{count} masters"), || {
            let result = self.try_run(master, &["cluster", "status", "-o", "json"]);
            let status: Value = serde_json::from_str(&result.stdout).map_err(|_| result.stderr.clone())?;
            let members = status["members"].as_array().cloned().unwrap_or_default();
            let is_reachable_voter = |member: &&Value| member["voter"] == true && member["reachable"] == true;
            let voters = members.iter().filter(is_reachable_voter).count();
            let is_complete = voters == count && members.len() == count && status["leaderId"] != 0;
            if is_complete { Ok(()) } else { Err(result.stdout) }
        });
    }

    /// Creates a ConfigMap.
    pub(crate) fn create_config_map(&self, master: &str, name: &str) {
        let manifest = self.path(&format!("{name}.yaml"));
        let text = format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}}}}}");
        std::fs::write(&manifest, text).expect("write the manifest");
        let file = manifest.display().to_string();
        until(&format!("{name} is written"), || {
            let result = self.try_run(master, &["create", "-f", &file]);
            if result.success { Ok(()) } else { Err(result.stderr) }
        });
    }

    /// Whether the ConfigMap exists.
    pub(crate) fn has_config_map(&self, master: &str, name: &str) -> bool {
        self.try_run(master, &["get", "configmap", name]).success
    }
}

impl Drop for Masters {
    fn drop(&mut self) {
        let names: Vec<String> = self.running.keys().cloned().collect();
        names.iter().for_each(|name| self.kill(name));
        if std::thread::panicking() {
            for name in ["m1", "m2", "m3"] {
                let log = std::fs::read_to_string(self.log(name)).unwrap_or_default();
                let lines: Vec<&str> = log.lines().collect();
                eprintln!("{name}: {}", lines[lines.len().saturating_sub(15)..].join("\n"));
            }
        }
    }
}

/// Returns the flags for starting a new master.
fn new_master_flags<'a>(name: &'a str, flags: &[&'a str]) -> Vec<&'a str> {
    let ports = ["--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0", "--advertise-address", "127.0.0.1"];
    [&["--name", name], &ports[..], flags].concat()
}

/// Returns a command for the `xebec` binary, isolated from the current user's settings.
pub(crate) fn xebec_command(home: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_xebec"));
    command.env_clear().env("HOME", home).env("PATH", std::env::var_os("PATH").unwrap_or_default());
    command.current_dir(home).stdin(Stdio::null());
    command
}
