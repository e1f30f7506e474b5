//! Diagnoses one container of a pod from its status.

use serde_json::Value;

use super::finding::Finding;
use super::pod_context::{PodContext, first_line, text};
use super::{image, probe, reference, termination};

/// Returns the problem of the container with this `status`, or `None` if it has none.
pub(super) fn problem(context: &PodContext<'_>, status: &Value) -> Option<Finding> {
    let state = &status["state"];
    if state["waiting"].is_object() {
        return Some(waiting(context, status, &state["waiting"]));
    }
    if state["terminated"].is_object() {
        return (state["terminated"]["exitCode"] != 0).then(|| crash(context, status, &state["terminated"]));
    }
    (status["ready"] == false && state["running"].is_object()).then(|| probe::unready(context, status))
}

fn waiting(context: &PodContext<'_>, status: &Value, waiting: &Value) -> Finding {
    let (name, message) = (text(status, "/name"), first_line(text(waiting, "/message")));
    match text(waiting, "/reason") {
        reason if image::is_image_reason(reason) => image::missing(context, name, waiting),
        "CrashLoopBackOff" => crash(context, status, &status["lastState"]["terminated"]),
        "" | "ContainerCreating" | "PodInitializing" => creating(context, name, message),
        reason => reference::missing(context, message).unwrap_or_else(|| {
            let explanation = format!("is not running: container {name} cannot be created ({reason}): {message}");
            Finding::unhealthy(
                explanation,
                format!("Fix the reported problem: {}", context.how_to_change(|owner| format!("edit {owner}"))),
            )
        }),
    }
}

fn creating(context: &PodContext<'_>, name: &str, message: &str) -> Finding {
    let image = text(context.container(name), "/image");
    let has_event = |reason: &str| context.event_message(reason, &format!("image \"{image}\"")).is_some();
    let explanation = match message {
        "" if has_event("Pulling") && !has_event("Pulled") => {
            format!("is not running yet: image {image:?} is being pulled")
        }
        "" => format!("is not running yet: container {name} is being created"),
        message => format!("is not running yet: {message}"),
    };
    Finding::pending(
        explanation,
        format!("Wait a moment; if it does not start, run `xebec describe pod {}`", context.name()),
    )
}

fn crash(context: &PodContext<'_>, status: &Value, last: &Value) -> Finding {
    let (explanation, advice) = termination::explain(context, text(status, "/name"), last);
    Finding::unhealthy(format!("is crashing: {explanation}"), advice)
}
