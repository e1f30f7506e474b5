//! Explains a container's termination from its exit code, reason and message.

use serde_json::Value;

use super::pod_context::{PodContext, first_line, text};

/// Exit codes set by shells and the kernel, each with its meaning and advice.
const EXIT_CODES: [(i64, &str, &str); 6] = [
    (
        126,
        "its command cannot be executed",
        "Make the file executable (`chmod +x`) and build it for the node's CPU architecture",
    ),
    (
        127,
        "its command was not found",
        "Fix the command: the image has no such executable, and many images have no shell other than `sh`",
    ),
    (134, "it aborted (SIGABRT)", ""),
    (137, "it was killed (SIGKILL)", ""),
    (139, "it had a segmentation fault (SIGSEGV)", ""),
    (143, "it was terminated (SIGTERM)", ""),
];

/// Runtime errors for a process that could not be started, each with the equivalent exit code.
const START_ERRORS: [(&str, i64); 4] = [
    ("executable file not found", 127),
    ("no such file or directory", 127),
    ("permission denied", 126),
    ("exec format error", 126),
];

/// The prefix of the advice when only the container's log can explain the failure.
pub(super) const CHECK_LOGS: &str = "Check its logs";

/// Returns the cause of a termination, as a clause, and the advice. `terminated` is the container's `terminated` state.
pub(super) fn explain(context: &PodContext<'_>, container: &str, terminated: &Value) -> (String, String) {
    if terminated["reason"] == "OOMKilled" {
        return out_of_memory(context, container);
    }
    if terminated["reason"] == "NodeShutdown" || terminated["reason"] == "NodeRebooted" {
        let explanation = format!("container {container} was stopped by a shutdown or reboot of its node");
        return (explanation, "Run `xebec get nodes` to see whether the node is back".to_owned());
    }
    if let Some(probe) = killing_probe(context, container) {
        let explanation = format!("container {container} was killed because its {probe} probe failed");
        return (explanation, super::probe::advice(context, container, probe));
    }
    explain_exit_code(context, container, terminated)
}

/// Returns the probe that caused the restart, from an event such as `Container web failed liveness probe, will be
/// restarted`.
fn killing_probe<'a>(context: &PodContext<'a>, container: &str) -> Option<&'a str> {
    let prefix = format!("Container {container} failed ");
    context.event_message("Killing", &prefix)?.split_once(&prefix)?.1.split(' ').next()
}

fn explain_exit_code(context: &PodContext<'_>, container: &str, terminated: &Value) -> (String, String) {
    // Strip the context that runtimes put around a start error.
    let message = first_line(text(terminated, "/message")).rsplit("unable to start container process: ").next();
    let message = message.unwrap_or_default().trim_end_matches(": unknown");
    let code = terminated["exitCode"].as_i64().unwrap_or_default();
    if code == 0 {
        let advice = "Keep the process in the foreground; if it is meant to exit, run it as a Job";
        return (
            format!("container {container} exited with code 0 but is expected to keep running"),
            advice.to_owned(),
        );
    }
    let start_error = START_ERRORS.iter().find(|(pattern, _)| code == 128 && message.contains(pattern));
    let effective_code = start_error.map_or(code, |(_, code)| *code);
    let (meaning, advice) =
        EXIT_CODES.iter().find(|row| row.0 == effective_code).map_or(("", ""), |row| (row.1, row.2));
    let log_line = if message.is_empty() { context.log_line(container) } else { "" };
    let parts = [meaning, message, log_line].into_iter().filter(|part| !part.is_empty());
    let explanation = std::iter::once(format!("container {container} exited with code {code}"));
    let explanation = explanation.chain(parts.map(str::to_owned)).collect::<Vec<_>>().join(": ");
    (explanation, if advice.is_empty() { logs_advice(context, container, log_line) } else { advice.to_owned() })
}

fn logs_advice(context: &PodContext<'_>, container: &str, log_line: &str) -> String {
    let lead = if log_line.is_empty() { CHECK_LOGS } else { "See the earlier log lines" };
    // The failed run is the current one unless another has started or will start.
    let is_last = context.status(container)["state"]["terminated"].is_object();
    let previous = if is_last { "" } else { " --previous" };
    format!("{lead}: `xebec logs {} -c {container}{previous}`", context.name())
}

fn out_of_memory(context: &PodContext<'_>, container: &str) -> (String, String) {
    let set = |flag: &str| {
        context.how_to_change(|owner| format!("set resources {owner} -c {container} --{flag}=memory=SIZE"))
    };
    match text(context.container(container), "/resources/limits/memory") {
        "" => (
            format!("container {container} was killed because its node ran out of memory"),
            format!("Set a memory request: {}", set("requests")),
        ),
        limit => (
            format!("container {container} was killed because it exceeded its memory limit of {limit}"),
            format!("Raise the limit or reduce its memory usage: {}", set("limits")),
        ),
    }
}
