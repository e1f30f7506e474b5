//! Implements `xebec run`: creates a pod from an image, and optionally attaches to it.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Map, Value, json};
use tokio::time::Instant;
use xebec_proto::v1::Target;

use super::delete::{self, DeleteOutput, DeletePolicy};
use crate::args::{Connection, DeletionOptions, DryRun, RestartPolicy, RunArguments, Span};
use crate::client::Session;
use crate::commands::debugging::attach;
use crate::commands::debugging::attach::AttachOptions;
use crate::commands::debugging::exec;
use crate::commands::overrides::overridden;
use crate::commands::poll::poll_until;
use crate::commands::selection::SelectedObject;
use crate::commands::tally::Tally;
use crate::commands::{pods, show};
use crate::{error_hints, merge, print};

/// The conventional exit code of a process terminated by Ctrl-C.
const INTERRUPTED: u8 = 130;
/// Default timeout for the deletion with `--rm`; zero means none.
const DEFAULT_DELETE_TIMEOUT: Span = Span(Duration::ZERO);

/// When attached to a pod that is not restarted, returns the pod's exit code.
pub(crate) async fn run(connection: &Connection, arguments: RunArguments) -> Result<ExitCode> {
    let attaches = attaches(&arguments)?;
    removal(&arguments).check()?;
    if !arguments.files.is_empty() || arguments.kustomize.is_some() {
        print::note("Warning: `run` does not read files, so -f and -k are ignored; use `xebec apply` for them");
    }
    let pod = overridden(pod(&arguments)?, &arguments.overrides)?;
    let service = arguments.port.filter(|_| arguments.expose).map(|port| service(&pod, port));
    let mut objects: Vec<Value> = std::iter::once(pod).chain(service).collect();
    for object in &mut objects {
        super::create::set_explicit_namespace(connection, object);
    }
    if arguments.save_config {
        objects = objects.iter().map(merge::with_last_applied).collect();
    }
    let dry_run = arguments.outcome.dry_run;
    if dry_run != DryRun::Client {
        let session = Session::open(connection).await?.writing(&arguments.outcome.writing);
        for object in &mut objects {
            *object = session.create(target_of(&session, object), object, dry_run == DryRun::Server).await?;
        }
        if attaches {
            return attach_and_clean_up(&session, &arguments, &objects).await;
        }
    }
    objects.into_iter().try_for_each(|object| show(&arguments.outcome.printing, "created", object, dry_run))?;
    Ok(ExitCode::SUCCESS)
}

/// Returns the API target of the pod or the Service.
fn target_of(session: &Session, object: &Value) -> Target {
    let resource = if object["kind"] == "Service" { "services" } else { "pods" };
    Target { resource: resource.to_owned(), ..pods::target(session, print::name(object)) }
}

/// Builds the Service for `--expose`.
fn service(pod: &Value, port: u16) -> Value {
    let ports = json!([{ "port": port, "protocol": "TCP", "targetPort": port }]);
    let spec = json!({ "selector": pod["metadata"]["labels"], "ports": ports });
    json!({ "apiVersion": "v1", "kind": "Service", "metadata": { "name": print::name(pod) }, "spec": spec })
}

fn attaches(arguments: &RunArguments) -> Result<bool> {
    let attaches = arguments.attach.unwrap_or(arguments.stdin);
    ensure!(arguments.stdin || !arguments.tty, "-i/--stdin is required for containers with -t/--tty=true");
    ensure!(attaches || !arguments.rm, "--rm should only be used for attached containers");
    ensure!(
        !attaches || arguments.outcome.dry_run == DryRun::None,
        "--dry-run=[server|client] can't be used with attached containers options (--attach, --stdin, or --tty)"
    );
    Ok(attaches)
}

/// Attaches to the pod. With `--rm`, deletes the created objects afterwards, even after Ctrl-C.
async fn attach_and_clean_up(session: &Session, arguments: &RunArguments, objects: &[Value]) -> Result<ExitCode> {
    if !arguments.rm {
        return attach_until_exit(session, arguments).await;
    }
    let ended = tokio::select! {
        ended = attach_until_exit(session, arguments) => ended,
        interrupted = tokio::signal::ctrl_c() => {
            interrupted.map(|()| ExitCode::from(INTERRUPTED)).context("wait for an interrupt")
        }
    };
    let objects = objects.iter().map(|object| selected_object(session, object)).collect();
    // Only report a failed deletion, so that the pod's exit code is preserved.
    if let Err(error) = delete::remove(session, objects, &removal(arguments), &mut Tally::default()).await {
        print::note(&error_hints::explain(&error));
    }
    ended
}

async fn attach_until_exit(session: &Session, arguments: &RunArguments) -> Result<ExitCode> {
    let (name, timeout) = (arguments.name.as_str(), arguments.pod_running_timeout.0);
    let options = AttachOptions { stdin: arguments.stdin, tty: arguments.tty, quiet: arguments.quiet };
    attach::follow(session, name, name, options, timeout).await?;
    if arguments.leave_stdin_open || matches!(arguments.restart, RestartPolicy::Always) {
        return Ok(ExitCode::SUCCESS);
    }
    let target = pods::target(session, name);
    let ended = poll_until(session, &target, Instant::now().checked_add(timeout), |pod| {
        exit_code_of(&pod.with_context(|| format!("pod {name} was deleted"))?)
    });
    let code = ended.await?.with_context(|| format!("timed out waiting for pod {name} to terminate"))?;
    Ok(exec::exit_code(code))
}

/// Returns the exit code of a terminated pod.
fn exit_code_of(pod: &Value) -> Result<Option<i32>> {
    match pod["status"]["phase"].as_str() {
        Some("Succeeded") => return Ok(Some(0)),
        Some("Failed") => {}
        _ => return Ok(None),
    }
    let name = format!("{}/{}", pod["metadata"]["namespace"].as_str().unwrap_or_default(), print::name(pod));
    let ended = &pod["status"]["containerStatuses"][0]["state"]["terminated"];
    let code = ended["exitCode"].as_i64().and_then(|code| i32::try_from(code).ok()).filter(|code| *code != 0);
    let Some(code) = code else { bail!("pod {name} failed with unknown exit code") };
    let text = |field: &str| ended[field].as_str().unwrap_or_default();
    let message = format!("pod {name} terminated ({})\n{}", text("reason"), text("message"));
    print::note(print::escape(&message).trim_end());
    Ok(Some(code))
}

fn selected_object(session: &Session, object: &Value) -> SelectedObject {
    let kind = object["kind"].as_str().unwrap_or_default().to_lowercase();
    SelectedObject { name: format!("{kind}/{}", print::name(object)), target: target_of(session, object) }
}

/// Returns the deletion options for `--rm`.
fn removal(arguments: &RunArguments) -> DeletePolicy {
    let deletion = DeletionOptions {
        cascade: arguments.cascade,
        grace_period: arguments.grace_period,
        now: false,
        force: arguments.force,
        wait: arguments.wait || arguments.timeout.is_some(),
        no_wait: false,
        timeout: arguments.timeout.unwrap_or(DEFAULT_DELETE_TIMEOUT),
    };
    let output = if arguments.quiet { DeleteOutput::Nothing } else { DeleteOutput::Done("deleted") };
    DeletePolicy { deletion, dry_run: DryRun::None, ignore_not_found: true, output }
}

/// Builds the pod as `kubectl run` does.
fn pod(arguments: &RunArguments) -> Result<Value> {
    let mut container = json!({ "name": arguments.name, "image": arguments.image });
    if !arguments.words.is_empty() {
        let field = if arguments.command { "command" } else { "args" };
        container[field] = json!(arguments.words);
    }
    if let Some(port) = arguments.port {
        container["ports"] = json!([{ "containerPort": port }]);
    }
    if !arguments.env.is_empty() {
        let variables = pairs(&arguments.env)?.into_iter().map(|(name, value)| json!({ "name": name, "value": value }));
        container["env"] = variables.collect();
    }
    for (field, wanted) in [
        ("stdin", arguments.stdin),
        ("stdinOnce", arguments.stdin && !arguments.leave_stdin_open),
        ("tty", arguments.tty),
    ] {
        if wanted {
            container[field] = json!(true);
        }
    }
    if let Some(policy) = arguments.image_pull_policy {
        container["imagePullPolicy"] = json!(policy);
    }
    if arguments.privileged {
        container["securityContext"] = json!({ "privileged": true });
    }
    let labels =
        if arguments.labels.is_empty() { json!({ "run": arguments.name }) } else { pairs(&arguments.labels)?.into() };
    let mut metadata = json!({ "name": arguments.name, "labels": labels });
    if !arguments.annotations.is_empty() {
        metadata["annotations"] = pairs(&arguments.annotations)?.into();
    }
    let spec = json!({ "containers": [container], "restartPolicy": arguments.restart });
    Ok(json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec }))
}

/// Parses `KEY=VALUE` arguments.
pub(in crate::commands) fn pairs(words: &[String]) -> Result<Map<String, Value>> {
    let mut pairs = Map::new();
    for word in words {
        let (key, value) = word.split_once('=').unwrap_or_default();
        ensure!(!key.is_empty(), "{word:?} is not KEY=VALUE");
        pairs.insert(key.to_owned(), json!(value));
    }
    Ok(pairs)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::args::{Arguments, Command, PodCommand};

    fn parsed(line: &str) -> RunArguments {
        let Command::Pod(PodCommand::Run(arguments)) = Arguments::parse_from(line.split(' ')).command else {
            panic!("{line} should parse as run")
        };
        arguments
    }

    fn pod_for(line: &str) -> Result<Value> {
        pod(&parsed(line))
    }

    #[test]
    fn pod_is_built_from_the_flags() {
        let pod = pod_for("xebec run web --image=web:1 --env=A=b=c --port=80 --restart=Never -- serve -v").unwrap();
        assert_eq!(pod["metadata"]["labels"], json!({"run": "web"}));
        let container = json!({"name": "web", "image": "web:1", "args": ["serve", "-v"], "env": [{"name": "A", "value": "b=c"}], "ports": [{"containerPort": 80}]});
        assert_eq!(pod["spec"], json!({"containers": [container], "restartPolicy": "Never"}));
        assert_eq!(
            pod_for("xebec run a --image=b --command -- c").unwrap()["spec"]["containers"][0]["command"],
            json!(["c"])
        );
        assert!(pod_for("xebec run a --image=b --env=A").is_err());
    }

    #[test]
    fn service_selects_the_pod() {
        let pod = pod_for("xebec run web --image=web:1 --port=80 --expose -l app=web").unwrap();
        let service = service(&pod, 80);
        assert_eq!(service["spec"]["selector"], json!({"app": "web"}));
        assert_eq!(service["spec"]["ports"], json!([{"port": 80, "protocol": "TCP", "targetPort": 80}]));
    }

    #[test]
    fn interactive_pod_has_stdin_and_tty() {
        let pod = pod_for("xebec run a --image=b -it --image-pull-policy=Never --annotations=x=y").unwrap();
        let container = json!({"name": "a", "image": "b", "stdin": true, "stdinOnce": true, "tty": true, "imagePullPolicy": "Never"});
        assert_eq!((&pod["spec"]["containers"][0], &pod["metadata"]["annotations"]), (&container, &json!({"x": "y"})));
    }

    #[test]
    fn conflicting_flags_are_rejected() {
        let attaches = |flags: &str| attaches(&parsed(&format!("xebec run a --image=b{flags}"))).ok();
        let expected = [
            ("", Some(false)),
            (" -i", Some(true)),
            (" -i --attach=false", Some(false)),
            (" --attach --rm", Some(true)),
        ];
        for (flags, expected) in
            expected.into_iter().chain([(" -t", None), (" --rm", None), (" -i --dry-run=client", None)])
        {
            assert_eq!(attaches(flags), expected, "{flags}");
        }
    }

    #[test]
    fn rm_uses_the_options_of_delete() {
        let removal = |flags: &str| removal(&parsed(&format!("xebec run a --image=b -i --rm{flags}")));
        let waits = |flags: &str| removal(flags).deletion.wait.then(|| removal(flags).deletion.timeout.0.as_secs());
        assert_eq!([waits(""), waits(" --wait"), waits(" --force --timeout=5s")], [None, Some(0), Some(5)]);
        assert!(removal(" --force").check().is_ok() && removal(" --force --grace-period=5").check().is_err());
        assert!(
            Arguments::try_parse_from("xebec run a --image=b --force".split(' ')).is_err(),
            "--force requires --rm"
        );
    }

    #[test]
    fn pod_exit_code_is_returned() {
        let pod = |phase: &str, code: i32| json!({"status": {"phase": phase, "containerStatuses": [{"state": {"terminated": {"exitCode": code}}}]}});
        let ended = |phase: &str, code| exit_code_of(&pod(phase, code)).ok();
        assert_eq!(
            [ended("Running", 0), ended("Succeeded", 0), ended("Failed", 3)],
            [Some(None), Some(Some(0)), Some(Some(3))]
        );
        assert_eq!(ended("Failed", 0), None, "a failed pod without an exit code is an error");
    }
}
