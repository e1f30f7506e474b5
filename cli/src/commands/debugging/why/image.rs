//! Explains why an image cannot be pulled.

use serde_json::Value;

use super::finding::Finding;
use super::pod_context::{PodContext, text};

/// Substrings of registry and network errors, each with the cause and advice. The first match wins.
const CAUSES: [(&[&str], &str, &str); 6] = [
    (
        &["invalid peer certificate", "unknown authority"],
        "its node does not trust the registry's certificate",
        "Set the registry's ca_file in /etc/xebec/registries.yaml on each node",
    ),
    (
        &["toomanyrequests", "Too Many Requests", "rate limit"],
        "the registry's rate limit was exceeded",
        "Wait, authenticate with an image pull Secret (imagePullSecrets), or use a mirror",
    ),
    (
        &["cannot reach", "no answer within", "no such host", "connection refused", "timeout", "deadline exceeded"],
        "its node cannot reach the registry",
        "Check the registry's hostname and the node's connection to it: DNS, proxy, firewall, mirrors",
    ),
    (
        &["denied", "unauthorized", "authentication required", "forbidden"],
        "the image does not exist or requires authentication",
        "Fix the image name, or add an image pull Secret (imagePullSecrets)",
    ),
    (
        &["no match for platform"],
        "the image is not available for the node's platform",
        "Build the image for that platform, or select other nodes with nodeSelector",
    ),
    (&["not found", "manifest unknown", "name unknown"], "the registry has no such image or tag", ""),
];

/// Whether this waiting reason means that the image is missing.
pub(super) fn is_image_reason(reason: &str) -> bool {
    matches!(
        reason,
        "ErrImagePull" | "ImagePullBackOff" | "ErrImageNeverPull" | "InvalidImageName" | "ImageInspectError"
    )
}

/// Explains why the image of container `name` is missing. `waiting` is the container's waiting state.
pub(super) fn missing(context: &PodContext<'_>, name: &str, waiting: &Value) -> Finding {
    let image = text(context.container(name), "/image");
    let set = |owner: &str| format!("set image {owner} {name}=IMAGE");
    // The image is the only thing that can be changed in a bare pod.
    let bare = Some(context.top_owner()).filter(|owner| owner.starts_with("pod/"));
    let command = bare.map_or_else(|| context.how_to_change(set), |pod| format!("`xebec {}`", set(&pod)));
    let fix_name = format!("Fix the image name: {command}");
    let pull_failure = |explanation: &str, advice: &str| {
        let explanation =
            format!("is not running: image {image:?} of container {name} cannot be pulled: {explanation}");
        Finding::unhealthy(explanation, if advice.is_empty() { fix_name.as_str() } else { advice })
    };
    // During backoff the message is `Back-off pulling image "…": ErrImagePull: …`.
    let message = text(waiting, "/message").rsplit("ErrImagePull: ").next().unwrap_or_default();
    match text(waiting, "/reason") {
        "InvalidImageName" => pull_failure("the image name is invalid", ""),
        "ErrImageNeverPull" => pull_failure(
            "the image is not on the node and imagePullPolicy is Never",
            "Put an image archive into the node's image directory, or set imagePullPolicy to IfNotPresent",
        ),
        _ => {
            let event_message = context.event_message("Failed", "Failed to pull image").unwrap_or_default();
            let matches_any =
                |words: &[&str]| words.iter().any(|word| message.contains(word) || event_message.contains(word));
            match CAUSES.iter().find(|cause| matches_any(cause.0)) {
                Some((_, explanation, advice)) => pull_failure(explanation, advice),
                None => pull_failure(message, "Run `xebec describe` for details"),
            }
        }
    }
}
