//! How a container ended, from its exit code and what was said of it.

use serde_json::Value;

use super::pod_context::{PodContext, first_line, text};

/// What exit codes mean that shells and the system set.
const CODES: [(i64, &str, &str); 6] = [
    (
        126,
        "its command cannot be executed",
        "Make the file executable (`chmod +x`) and build it for the node's processor",
    ),
    (
        127,
        "its command was not found",
        "Correct the command: the image has no such program, and many have no shell but `sh`",
    ),
    (134, "it aborted (SIGABRT)", ""),
    (137, "it was killed (SIGKILL)", ""),
    (139, "it read or wrote memory that is not its own (SIGSEGV)", ""),
    (143, "it was told to stop (SIGTERM)", ""),
];

/// What the runtime says of a program that it could not start.
const NOT_STARTED: [(&str, i64); 4] = [
    ("executable file not found", 127),
    ("no such file or directory", 127),
    ("permission denied", 126),
    ("exec format error", 126),
];

/// How the advice begins where only the container itself can say more.
pub(super) const UNREAD: &str = "Read its last words";

/// What happened to the container, as the end of a sentence, and what to do about it. `ended` is its `terminated` state.
pub(super) fn explain(seen: &PodContext<'_>, container: &str, ended: &Value) -> (String, String) {
    if ended["reason"] == "OOMKilled" {
        return out_of_memory(seen, container);
    }
    if ended["reason"] == "NodeShutdown" || ended["reason"] == "NodeRebooted" {
        let why = format!("container {container} was stopped by a shutdown or reboot of its node");
        return (why, "`xebec get nodes` shows whether the node is back".to_owned());
    }
    if let Some(probe) = killing_probe(seen, container) {
        let why = format!("container {container} is stopped because its {probe} probe fails");
        return (why, super::probe::advice(seen, container, probe));
    }
    by_code(seen, container, ended)
}

/// The probe for which the node restarts the container, as in `Container web failed liveness probe, will be restarted`.
fn killing_probe<'a>(seen: &PodContext<'a>, container: &str) -> Option<&'a str> {
    let begin = format!("Container {container} failed ");
    seen.said("Killing", &begin)?.split_once(&begin)?.1.split(' ').next()
}

fn by_code(seen: &PodContext<'_>, container: &str, ended: &Value) -> (String, String) {
    // Runtimes tell all that they were doing when a program could not be started.
    let message = first_line(text(ended, "/message")).rsplit("unable to start container process: ").next();
    let message = message.unwrap_or_default().trim_end_matches(": unknown");
    let code = ended["exitCode"].as_i64().unwrap_or_default();
    if code == 0 {
        let todo = "Let the program stay in the foreground; if it is meant to end, make a Job of it";
        return (format!("container {container} ends with exit code 0 and is to run on"), todo.to_owned());
    }
    let refused = NOT_STARTED.iter().find(|(says, _)| code == 128 && message.contains(says));
    let meant = refused.map_or(code, |(_, code)| *code);
    let (means, todo) = CODES.iter().find(|row| row.0 == meant).map_or(("", ""), |row| (row.1, row.2));
    let words = if message.is_empty() { seen.words(container) } else { "" };
    let parts = [means, message, words].into_iter().filter(|part| !part.is_empty());
    let why = std::iter::once(format!("container {container} ended with exit code {code}"));
    let why = why.chain(parts.map(str::to_owned)).collect::<Vec<_>>().join(": ");
    (why, if todo.is_empty() { logs(seen, container, words) } else { todo.to_owned() })
}

fn logs(seen: &PodContext<'_>, container: &str, words: &str) -> String {
    let read = if words.is_empty() { UNREAD } else { "Read what it said before" };
    // That run is the last one, unless another has begun or will.
    let is_last = seen.status(container)["state"]["terminated"].is_object();
    let previous = if is_last { "" } else { " --previous" };
    format!("{read}: `xebec logs {} -c {container}{previous}`", seen.name())
}

fn out_of_memory(seen: &PodContext<'_>, container: &str) -> (String, String) {
    let set =
        |flag: &str| seen.how_to_change(|maker| format!("set resources {maker} -c {container} --{flag}=memory=…"));
    match text(seen.container(container), "/resources/limits/memory") {
        "" => (
            format!("container {container} was killed because its node ran out of memory"),
            format!("Say how much it needs: {}", set("requests")),
        ),
        limit => (
            format!("container {container} was killed because it used more memory than its limit of {limit}"),
            format!("Raise the limit, or let it use less: {}", set("limits")),
        ),
    }
}
