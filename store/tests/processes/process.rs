//! The parent's handle to a member process.

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use xebec_test_support::wait;

use super::member::RESPONSE_PREFIX;

/// Timeout for a response: the member's own timeout plus a margin.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// Commands that await a response, by ID. `None` once the process has exited.
type PendingReplies = Arc<Mutex<Option<HashMap<u64, mpsc::Sender<String>>>>>;

/// A running member process.
pub(crate) struct Process {
    child: Mutex<Child>,
    input: Mutex<ChildStdin>,
    waiting: PendingReplies,
    next_id: AtomicU64,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Process {
    /// Starts this binary as a member, wrapped in the `prefix` command (for example, to enter a namespace). The error
    /// is the reason the store did not open.
    pub(crate) fn start(prefix: &[String], variables: &[(String, String)]) -> Result<Process, String> {
        let test_binary = std::env::current_exe().expect("find the test binary");
        let mut words = prefix.iter().map(Into::into).chain([test_binary.into_os_string()]);
        let mut child = Command::new(words.next().expect("the command line is not empty"))
            .args(words)
            .args(["--exact", "member", "--ignored", "--nocapture"])
            .envs(variables.iter().cloned())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("spawn the member process");
        let input = Mutex::new(child.stdin.take().expect("stdin is piped"));
        let output = child.stdout.take().expect("stdout is piped");
        let (opened, opening) = mpsc::channel();
        let waiting: PendingReplies = Arc::new(Mutex::new(Some(HashMap::from([(0, opened)]))));
        let pending = waiting.clone();
        std::thread::spawn(move || dispatch_responses(output, &pending));
        let process = Process { child: Mutex::new(child), input, waiting, next_id: AtomicU64::new(1) };
        match opening.recv_timeout(RESPONSE_TIMEOUT) {
            Ok(answer) if answer == "ok" => Ok(process),
            Ok(error) => Err(error),
            Err(_) => Err("the process died".to_owned()),
        }
    }

    /// Sends a command and returns the response, `ok …` or `error …`. Returns `None` if the process has died.
    pub(crate) fn send_command(&self, command: &str) -> Option<String> {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let (sender, answer) = mpsc::channel();
        lock(&self.waiting).as_mut()?.insert(id, sender);
        writeln!(lock(&self.input), "{id} {command}").ok()?;
        match answer.recv_timeout(RESPONSE_TIMEOUT) {
            Ok(answer) => Some(answer),
            Err(mpsc::RecvTimeoutError::Disconnected) => None,
            Err(mpsc::RecvTimeoutError::Timeout) => panic!("no response to {command}"),
        }
    }

    /// Sends a command that must succeed, and returns the text after `ok`.
    pub(crate) fn expect(&self, command: &str) -> String {
        let answer = self.send_command(command).unwrap_or_else(|| panic!("{command}: the member has died"));
        let text = answer.strip_prefix("ok").unwrap_or_else(|| panic!("{command}: {answer}"));
        text.trim_start().to_owned()
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub(crate) fn kill(&self) {
        let mut child = lock(&self.child);
        child.kill().expect("send SIGKILL");
        child.wait().expect("wait for the child process");
    }

    /// Sends SIGSTOP. The process stops running, but its connections stay open.
    pub(crate) fn freeze(&self) {
        self.signal(Signal::SIGSTOP);
    }

    /// Sends SIGCONT. The process resumes, unaware that time has passed.
    pub(crate) fn thaw(&self) {
        self.signal(Signal::SIGCONT);
    }

    fn signal(&self, signal: Signal) {
        let id = i32::try_from(lock(&self.child).id()).expect("a process ID fits in i32");
        kill(Pid::from_raw(id), signal).expect("signal the child process");
    }

    /// Waits for the process to exit by itself. Returns `None` on timeout.
    pub(crate) fn wait_for_exit(&self, timeout: Duration) -> Option<ExitStatus> {
        let status = || lock(&self.child).try_wait().expect("poll the child process");
        if wait::becomes_true(timeout, || status().is_some()) { status() } else { None }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Routes responses to the waiting callers until the process exits.
fn dispatch_responses(output: ChildStdout, waiting: &PendingReplies) {
    let lines = BufReader::new(output).lines().map_while(Result::ok);
    for answer in lines.filter_map(|line| line.split_once(RESPONSE_PREFIX).map(|(_, answer)| answer.to_owned())) {
        let (id, text) = answer.split_once(' ').expect("responses start with an ID");
        let sender = lock(waiting)
            .as_mut()
            .and_then(|waiting| waiting.remove(&id.parse().expect("the response ID is a number")));
        // The caller may have stopped waiting.
        sender.into_iter().for_each(|sender| drop(sender.send(text.to_owned())));
    }
    *lock(waiting) = None;
}
