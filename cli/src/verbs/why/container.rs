//! One container of a pod, by its status.

use serde_json::Value;

use super::finding::Finding;
use super::pod_context::{PodContext, first_line, text};
use super::{ended, image, probe, reference};

/// What keeps a container from its work; `None` if nothing does. `status` is its status.
pub(super) fn trouble(seen: &PodContext<'_>, status: &Value) -> Option<Finding> {
    let state = &status["state"];
    if state["waiting"].is_object() {
        return Some(waiting(seen, status, &state["waiting"]));
    }
    if state["terminated"].is_object() {
        return (state["terminated"]["exitCode"] != 0).then(|| crash(seen, status, &state["terminated"]));
    }
    (status["ready"] == false && state["running"].is_object()).then(|| probe::unready(seen, status))
}

fn waiting(seen: &PodContext<'_>, status: &Value, waiting: &Value) -> Finding {
    let (name, message) = (text(status, "/name"), first_line(text(waiting, "/message")));
    match text(waiting, "/reason") {
        reason if image::is_cause(reason) => image::missing(seen, name, waiting),
        "CrashLoopBackOff" => crash(seen, status, &status["lastState"]["terminated"]),
        "" | "ContainerCreating" | "PodInitializing" => being_made(seen, name, message),
        reason => reference::missing(seen, message).unwrap_or_else(|| {
            let why = format!("does not run: container {name} cannot be made ({reason}): {message}");
            Finding::ill(why, format!("Correct what it names: {}", seen.how_to_change(|maker| format!("edit {maker}"))))
        }),
    }
}

fn being_made(seen: &PodContext<'_>, name: &str, message: &str) -> Finding {
    let image = text(seen.container(name), "/image");
    let pulls = |reason: &str| seen.said(reason, &format!("image \"{image}\"")).is_some();
    let why = match message {
        "" if pulls("Pulling") && !pulls("Pulled") => format!("does not run yet: image {image:?} is being pulled"),
        "" => format!("does not run yet: container {name} is being made"),
        message => format!("does not run yet: {message}"),
    };
    Finding::waits(
        why,
        format!("Wait a moment; if it stays so, `xebec describe pod {}` shows what happened", seen.name()),
    )
}

fn crash(seen: &PodContext<'_>, status: &Value, last: &Value) -> Finding {
    let (why, todo) = ended::explain(seen, text(status, "/name"), last);
    Finding::ill(format!("crashes: {why}"), todo)
}
