//! Implements `xebec attach`: connects the terminal and standard streams to a container's running process.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use tokio::time::Instant;
use tonic::Code;
use xebec_model::pod::Phase;
use xebec_proto::v1::{ExecOpen, LogsRequest, Representation};

use super::{exec, logs, why};
use crate::args::{AttachArguments, Connection};
use crate::client::{self, Session};
use crate::commands::pods;
use crate::commands::poll::poll_until;
use crate::print;

#[derive(Clone, Copy)]
pub(in crate::commands) struct AttachOptions {
    pub(in crate::commands) stdin: bool,
    /// Whether a TTY is requested.
    pub(in crate::commands) tty: bool,
    /// Suppresses the CLI's own messages.
    pub(in crate::commands) quiet: bool,
}

pub(crate) async fn run(connection: &Connection, arguments: AttachArguments) -> Result<()> {
    let session = Session::open(connection).await?;
    let timeout = arguments.pod_running_timeout.0;
    let pod = pods::resolve(&session, &arguments.pod.join("/"), timeout).await?.pods.swap_remove(0);
    let phase = Phase::of_value(&pod);
    ensure!(!phase.is_final(), "cannot attach a container in a completed pod; current phase is {}", phase.as_str());
    let container = pods::container(&pod, arguments.container, arguments.quiet);
    let pod = wait_until_started(&session, print::name(&pod), &container, timeout).await?;
    let options = AttachOptions { stdin: arguments.stdin, tty: arguments.tty, quiet: arguments.quiet };
    attach(&session, &pod, &container, options).await
}

/// Waits until the container has started, and returns the pod.
async fn wait_until_started(session: &Session, pod: &str, container: &str, timeout: Duration) -> Result<Value> {
    let target = pods::target(session, pod);
    let mut last_message = String::new();
    let started = poll_until(session, &target, Instant::now().checked_add(timeout), |found| {
        let found = found.with_context(|| format!("pod {pod} was deleted"))?;
        let status = pods::status(&found, container);
        let message = status["state"]["waiting"]["message"].as_str().unwrap_or_default();
        if !message.is_empty() && message != last_message {
            print::note(&print::escape(&format!("container {container}: {message}")));
            last_message = message.to_owned();
        }
        let is_started = has_started(&found, status);
        Ok(is_started.then_some(found))
    });
    if let Some(started) = started.await? {
        return Ok(started);
    }
    let last = session.get(target, Representation::Object).await?;
    bail!("timed out waiting for the condition: pod {pod} {}", why::quick_status(&last))
}

fn has_started(pod: &Value, status: &Value) -> bool {
    let is_terminated = Phase::of_value(pod).is_final();
    let states = [&status["state"]["running"], &status["state"]["terminated"], &status["lastState"]["terminated"]];
    is_terminated || states.iter().any(|state| state.is_object())
}

/// Attaches to a running container. Its spec decides whether there is a TTY, regardless of the request.
async fn attach(session: &Session, pod: &Value, container: &str, options: AttachOptions) -> Result<()> {
    let name = print::name(pod);
    let mut containers = pods::every_container(pod);
    let has_terminal = containers.any(|known| known["name"] == container && known["tty"] == true);
    if !options.quiet {
        if options.tty && !has_terminal {
            print::note(&format!("error: Unable to use a TTY - container {container} did not allocate one"));
        }
        print::note(
            "All commands and output from this session will be recorded in container logs, including credentials and \
             sensitive information passed through the command prompt.",
        );
        print::note("If you don't see a command prompt, try pressing enter.");
    }
    let open = ExecOpen {
        namespace: session.namespace().to_owned(),
        pod: name.to_owned(),
        container: container.to_owned(),
        command: Vec::new(),
        stdin: options.stdin,
        tty: has_terminal,
    };
    exec::relay(session, open).await?;
    if !options.quiet && options.stdin && has_terminal && pod["spec"]["restartPolicy"] == "Always" {
        print::line(&print::escape(&resume_hint(pod, container)))?;
    }
    Ok(())
}

fn resume_hint(pod: &Value, container: &str) -> String {
    let command = format!("xebec attach {} -c {container} -i -t", print::name(pod));
    let ephemeral = pod["spec"]["ephemeralContainers"].as_array().into_iter().flatten();
    match ephemeral.into_iter().any(|known| known["name"] == container) {
        true => format!(
            "Session ended, the ephemeral container will not be restarted but may be reattached using '{command}' if it is still running"
        ),
        false => format!("Session ended, resume using '{command}' command when the pod is running"),
    }
}

/// Waits for a container to start, prints its output so far, and attaches. If it reads no input or exits first, its log
/// is followed instead, so that no output is lost.
pub(in crate::commands) async fn follow(
    session: &Session,
    pod: &str,
    container: &str,
    options: AttachOptions,
    timeout: Duration,
) -> Result<()> {
    let found = wait_until_started(session, pod, container, timeout).await?;
    let request = |follow| LogsRequest {
        namespace: session.namespace().to_owned(),
        pod: pod.to_owned(),
        container: container.to_owned(),
        follow,
        ..LogsRequest::default()
    };
    let mut printed_bytes = 0;
    if options.stdin && pods::status(&found, container)["state"]["running"].is_object() {
        printed_bytes = logs::print_rest(session, request(false), 0).await?;
        match attach(session, &found, container, options).await {
            // The container has exited meanwhile, or the master is older than this client.
            Err(error)
                if [Code::InvalidArgument, Code::Unimplemented].iter().any(|code| client::has_code(&error, *code)) =>
            {
                let reason = error.downcast_ref::<tonic::Status>().map_or("", |status| status.message());
                let warning =
                    format!("warning: couldn't attach to pod/{pod}, falling back to streaming logs: {reason}");
                if !options.quiet {
                    print::note(&print::escape(&warning));
                }
            }
            result => return result,
        }
    }
    logs::print_rest(session, request(true), printed_bytes).await.map(drop)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn container_has_started_once_it_has_run() {
        let check = |phase: &str, state: Value, expected: bool| {
            let pod = json!({"status": {"phase": phase, "containerStatuses": [{"name": "a", "state": state}]}});
            assert_eq!(has_started(&pod, pods::status(&pod, "a")), expected, "{pod}");
        };
        check("Pending", json!({"waiting": {"reason": "ContainerCreating"}}), false);
        check("Running", json!({"running": {}}), true);
        check("Running", json!({"terminated": {"exitCode": 0}}), true);
        check("Failed", Value::Null, true);
    }

    #[test]
    fn hint_shows_how_to_reattach() {
        let pod = json!({"metadata": {"name": "web"}, "spec": {"ephemeralContainers": [{"name": "debugger"}]}});
        assert!(resume_hint(&pod, "app").ends_with("'xebec attach web -c app -i -t' command when the pod is running"));
        assert!(resume_hint(&pod, "debugger").contains("will not be restarted"));
    }
}
