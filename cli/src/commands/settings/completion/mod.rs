//! Dynamic shell completion: kinds, object names, namespaces and containers from the cluster, and entries of the
//! kubeconfig.
//!
//! The shell's completion script runs this binary with the words of the command line. Because the user is typing, slow
//! responses are dropped, there is no login prompt, and errors are not printed.

mod candidates;
mod line;
pub(crate) mod script;

use std::ffi::OsStr;
use std::process::ExitCode;
use std::time::Duration;

pub(crate) use candidates::find_candidates;
use clap::{Arg, Command, CommandFactory};
use clap_complete::CompleteEnv;
use clap_complete::engine::{ArgValueCompleter, CompletionCandidate};
pub(crate) use line::PartialLine;

use crate::args::Arguments;
use crate::kubeconfig::EntryKind;

/// Environment variable that switches to completion mode; its value names the shell.
const COMPLETE_ENV_VAR: &str = "XEBEC_COMPLETE";
/// Maximum time to wait for candidates.
const COMPLETION_TIMEOUT: Duration = Duration::from_millis(1500);

/// The type of value that an argument takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CompletionKind {
    /// A resource kind.
    Kinds,
    /// A kind, object names of that kind, or `KIND/NAME`.
    Objects,
    /// A pod, or a workload as `KIND/NAME`.
    Pods,
    /// A container of the pod named earlier on the line.
    Containers,
    /// An object of the given resource.
    Resource(&'static str),
    /// An entry of the kubeconfig.
    Entries(EntryKind),
}

/// Handles a completion request from the shell and returns the exit code, or `None` if this is a normal invocation.
pub(crate) fn run_if_requested() -> Option<ExitCode> {
    let completer = CompleteEnv::with_factory(|| with_completers(Arguments::command())).var(COMPLETE_ENV_VAR);
    let dir = std::env::current_dir().ok();
    match completer.try_complete(std::env::args_os(), dir.as_deref()) {
        Ok(false) => None,
        Ok(true) => Some(ExitCode::SUCCESS),
        Err(_) => Some(ExitCode::FAILURE),
    }
}

/// Attaches completers to the arguments of `command` and its subcommands.
fn with_completers(command: Command) -> Command {
    let name = command.get_name().to_owned();
    let add_completer = |argument: Arg| match completion_kind(&name, argument.get_id().as_str()) {
        Some(completion_kind) if argument.get_possible_values().is_empty() => {
            argument.add(ArgValueCompleter::new(move |typed: &OsStr| candidates(completion_kind, typed)))
        }
        _ => argument,
    };
    command.mut_args(add_completer).mut_subcommands(with_completers)
}

/// Returns the completion kind for an argument, given the command name and the argument id.
fn completion_kind(command: &str, argument: &str) -> Option<CompletionKind> {
    Some(match (command, argument) {
        ("xebec" | "use-context", "context") | ("rename-context", "old") => CompletionKind::Entries(EntryKind::Context),
        ("delete-context", "name") | ("get-contexts", "names") => CompletionKind::Entries(EntryKind::Context),
        ("xebec" | "set-context", "cluster") => CompletionKind::Entries(EntryKind::Cluster),
        ("set-cluster" | "delete-cluster", "name") => CompletionKind::Entries(EntryKind::Cluster),
        ("xebec" | "set-context", "user") => CompletionKind::Entries(EntryKind::User),
        ("set-credentials" | "delete-user", "name") => CompletionKind::Entries(EntryKind::User),
        ("xebec", "namespace") | ("dump", "namespaces") => CompletionKind::Resource("namespaces"),
        ("cordon" | "uncordon" | "drain", "names") => CompletionKind::Resource("nodes"),
        ("approve" | "deny", "names") => CompletionKind::Resource("certificatesigningrequests"),
        ("explain", "what") => CompletionKind::Kinds,
        ("debug", "what") | (_, "pod") => CompletionKind::Pods,
        (_, "what") | ("top", "name") | ("taint", "words") => CompletionKind::Objects,
        (_, "container") | ("logs", "named") | ("debug", "target") => CompletionKind::Containers,
        _ => return None,
    })
}

fn candidates(completion_kind: CompletionKind, typed: &OsStr) -> Vec<CompletionCandidate> {
    let typed = typed.to_string_lossy().into_owned();
    let word = typed.clone();
    let found = with_timeout(COMPLETION_TIMEOUT, move || find(completion_kind, &word)).unwrap_or_default();
    found.into_iter().filter(|word| word.starts_with(&typed)).map(CompletionCandidate::new).collect()
}

/// Runs `find` on a thread and returns `None` on timeout, as when an exec plugin waits for a login. The thread then
/// ends with the process.
fn with_timeout<T: Send + 'static>(timeout: Duration, find: impl FnOnce() -> Option<T> + Send + 'static) -> Option<T> {
    let (sender, receiver) = std::sync::mpsc::channel();
    std::thread::spawn(move || sender.send(find()).unwrap_or_default());
    receiver.recv_timeout(timeout).ok().flatten()
}

fn find(completion_kind: CompletionKind, typed: &str) -> Option<Vec<String>> {
    silence().ok()?;
    let line = PartialLine::from_env()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
    runtime.block_on(find_candidates(completion_kind, &line, typed)).ok()
}

/// Redirects stdin and stderr to /dev/null. Output would appear in the middle of the command line, and a prompt would
/// consume what the user types.
fn silence() -> std::io::Result<()> {
    let dev_null = std::fs::File::options().read(true).write(true).open("/dev/null")?;
    nix::unistd::dup2_stdin(&dev_null)?;
    nix::unistd::dup2_stderr(&dev_null)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the (command, argument) pairs that have a completer.
    fn completed(command: &Command) -> Vec<(String, String)> {
        let name = command.get_name();
        let with_completer = command.get_arguments().filter(|argument| argument.get::<ArgValueCompleter>().is_some());
        let with_completer = with_completer.map(|argument| (name.to_owned(), argument.get_id().to_string()));
        with_completer.chain(command.get_subcommands().flat_map(completed)).collect()
    }

    #[test]
    fn arguments_that_name_objects_have_completers() {
        let completed = completed(&with_completers(Arguments::command()));
        for (command, argument) in [
            ("xebec", "namespace"),
            ("get", "what"),
            ("delete", "what"),
            ("exec", "pod"),
            ("exec", "container"),
            ("logs", "named"),
            ("drain", "names"),
            ("taint", "words"),
            ("top", "name"),
            ("use-context", "context"),
            ("delete-user", "name"),
            ("approve", "names"),
        ] {
            assert!(completed.contains(&(command.to_owned(), argument.to_owned())), "{command} {argument}");
        }
        assert!(!completed.contains(&("top".to_owned(), "what".to_owned())), "the argument has a fixed set of values");
    }

    #[test]
    fn completion_times_out_without_a_response() {
        let (_sender, receiver) = std::sync::mpsc::channel::<()>();
        assert_eq!(with_timeout(Duration::from_millis(1), move || receiver.recv().ok()), None);
        assert_eq!(with_timeout(Duration::from_secs(60), || Some("pods")), Some("pods"));
    }
}
