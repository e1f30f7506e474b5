//! Runs Xebec's CLI, kubectl and other clients as a user would: with a kubeconfig and arguments, checking the exit
//! code.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

use anyhow::{Context, Result, bail};
use serde_json::Value;

pub use crate::compat::deprecated_cli_aliases::*;

/// A client binary with a kubeconfig.
#[derive(Clone, Debug)]
pub struct Client {
    binary: PathBuf,
    kubeconfig: PathBuf,
    environment: Vec<(String, String)>,
}

/// A command is killed after this many seconds.
const TIMEOUT_SECONDS: &str = "300";

/// The result of a command.
#[derive(Clone, Debug)]
pub struct CommandOutput {
    /// The exit code; -1 if it was killed by a signal.
    pub code: i32,
    pub output: String,
    pub errors: String,
}

impl Client {
    /// Runs `binary` as the user of `kubeconfig`.
    pub fn new(binary: &Path, kubeconfig: &Path) -> Client {
        Client { binary: binary.to_owned(), kubeconfig: kubeconfig.to_owned(), environment: Vec::new() }
    }

    /// Adds an environment variable.
    pub fn with_env(mut self, variable: &str, value: &str) -> Client {
        self.environment.push((variable.to_owned(), value.to_owned()));
        self
    }

    pub fn kubeconfig(&self) -> &Path {
        &self.kubeconfig
    }

    /// Runs a command to completion and returns its result, whatever the exit code.
    pub fn try_run(&self, arguments: &[&str]) -> Result<CommandOutput> {
        self.try_run_with_input(arguments, "")
    }

    /// Like `try_run`, with standard input.
    pub fn try_run_with_input(&self, arguments: &[&str], input: &str) -> Result<CommandOutput> {
        let mut child = self.start(arguments, Stdio::piped())?;
        let mut pipe = child.stdin.take().context("stdin is not piped")?;
        let written = pipe.write_all(input.as_bytes());
        // A command that exits without reading all its input reports the reason itself.
        written.or_else(|error| if error.kind() == std::io::ErrorKind::BrokenPipe { Ok(()) } else { Err(error) })?;
        drop(pipe);
        let output = child.wait_with_output().context("wait for the command to exit")?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Ok(CommandOutput {
            code: output.status.code().unwrap_or(-1),
            output: text(&output.stdout),
            errors: text(&output.stderr),
        })
    }

    /// Spawns the command with piped stdin and stdout; stderr goes to `stderr`.
    fn start(&self, arguments: &[&str], stderr: Stdio) -> Result<Child> {
        Command::new("timeout")
            .args(["--kill-after=5", TIMEOUT_SECONDS])
            .arg(&self.binary)
            .args(arguments)
            .env("KUBECONFIG", &self.kubeconfig)
            .env_remove("XEBEC_SERVER")
            .env_remove("RUST_BACKTRACE")
            .envs(self.environment.iter().map(|(key, value)| (key, value)))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(stderr)
            .spawn()
            .with_context(|| format!("start {}", self.binary.display()))
    }

    /// Starts a command that runs until it is dropped, such as a watch or a port-forward.
    pub fn follow(&self, arguments: &[&str]) -> Result<RunningCommand> {
        // Inherit stderr: an unread pipe would block the command once it is full.
        let mut child = self.start(arguments, Stdio::inherit())?;
        let output = child.stdout.take().context("stdout is not piped")?;
        Ok(RunningCommand { lines: BufReader::new(output), child })
    }

    /// Runs a command to completion and returns its output. A non-zero exit code is an error.
    pub fn run(&self, arguments: &[&str]) -> Result<String> {
        self.check_success(arguments, self.try_run(arguments)?)
    }

    /// Like `run`, with standard input.
    pub fn run_with_input(&self, arguments: &[&str], input: &str) -> Result<String> {
        self.check_success(arguments, self.try_run_with_input(arguments, input)?)
    }

    /// Returns the output of `get … -o json`.
    pub fn get(&self, arguments: &[&str]) -> Result<Value> {
        let command_line = [&["get"], arguments, &["-o", "json"]].concat();
        let output = self.run(&command_line)?;
        serde_json::from_str(&output).with_context(|| format!("`{}` printed no JSON", command_line.join(" ")))
    }

    /// Returns the items of a list.
    pub fn list(&self, arguments: &[&str]) -> Result<Vec<Value>> {
        let list = self.get(arguments)?;
        list["items"].as_array().cloned().context("the list has no items")
    }

    fn check_success(&self, arguments: &[&str], result: CommandOutput) -> Result<String> {
        if result.code != 0 {
            let binary = self.binary.file_name().unwrap_or_default().to_string_lossy();
            bail!("`{binary} {}` ended with {}: {}", arguments.join(" "), result.code, result.errors.trim());
        }
        Ok(result.output)
    }
}

/// A long-running command, which is terminated when dropped.
pub struct RunningCommand {
    lines: BufReader<ChildStdout>,
    child: Child,
}

impl RunningCommand {
    /// Returns the next line that contains `text`. Fails if the output ends first.
    pub fn line_with(&mut self, text: &str) -> Result<String> {
        let mut seen = String::new();
        loop {
            let mut line = String::new();
            if self.lines.read_line(&mut line).context("read the command's output")? == 0 {
                bail!("the command exited without printing {text:?}: {seen}");
            }
            if line.contains(text) {
                return Ok(line);
            }
            seen.push_str(&line);
        }
    }
}

impl Drop for RunningCommand {
    fn drop(&mut self) {
        // `timeout` forwards the signal, so the command exits too.
        let pid = nix::unistd::Pid::from_raw(i32::try_from(self.child.id()).expect("Linux pids fit in an i32"));
        let signalled = nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGTERM);
        if signalled.is_ok() && self.child.wait().is_err() {
            eprintln!("failed to wait for a command");
        }
    }
}
