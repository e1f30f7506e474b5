//! Images that cannot be had.

use serde_json::Value;

use super::finding::Finding;
use super::pod_context::{PodContext, text};

/// Words of registries and of the way to them, what they mean, and what to do. The first that fits counts.
const CAUSES: [(&[&str], &str, &str); 5] = [
    (
        &["toomanyrequests", "Too Many Requests", "rate limit"],
        "the registry has had too many requests",
        "Wait, give the pod a pull Secret of an account (imagePullSecrets), or use a mirror",
    ),
    (
        &["cannot reach", "no answer within", "no such host", "connection refused", "timeout", "deadline exceeded"],
        "its node cannot reach the registry",
        "Check the registry's name, and the node's way to it: names, proxy, firewall, mirrors",
    ),
    (
        &["denied", "unauthorized", "authentication required", "forbidden"],
        "the registry has no such image, or not for everybody",
        "Correct the name, or give the pod a pull Secret (imagePullSecrets)",
    ),
    (
        &["no match for platform"],
        "there is none for the node's processor",
        "Build the image for it, or choose other nodes by nodeSelector",
    ),
    (&["not found", "manifest unknown", "name unknown"], "the registry has no such image or tag", ""),
];

/// Whether a container waits for its image.
pub(super) fn is_cause(reason: &str) -> bool {
    matches!(
        reason,
        "ErrImagePull" | "ImagePullBackOff" | "ErrImageNeverPull" | "InvalidImageName" | "ImageInspectError"
    )
}

/// Why the image of container `name` is not there; `waiting` is its state.
pub(super) fn missing(seen: &PodContext<'_>, name: &str, waiting: &Value) -> Finding {
    let image = text(seen.container(name), "/image");
    let set = |maker: &str| format!("set image {maker} {name}=IMAGE");
    // Images are the one thing that can be changed in a bare pod.
    let bare = Some(seen.maker()).filter(|maker| maker.starts_with("pod/"));
    let how = bare.map_or_else(|| seen.how_to_change(set), |pod| format!("`xebec {}`", set(&pod)));
    let correct = format!("Correct the name: {how}");
    let because = |why: &str, todo: &str| {
        let why = format!("does not run: image {image:?} of container {name} cannot be pulled: {why}");
        Finding::ill(why, if todo.is_empty() { correct.as_str() } else { todo })
    };
    // Later it is `Back-off pulling image "…": ErrImagePull: …`.
    let message = text(waiting, "/message").rsplit("ErrImagePull: ").next().unwrap_or_default();
    match text(waiting, "/reason") {
        "InvalidImageName" => because("that is no name of an image", ""),
        "ErrImageNeverPull" => because(
            "its node does not have it, and imagePullPolicy is Never",
            "Put an archive of it into the node's image directory, or set imagePullPolicy to IfNotPresent",
        ),
        _ => {
            let told = seen.said("Failed", "Failed to pull image").unwrap_or_default();
            let fits = |words: &[&str]| words.iter().any(|word| message.contains(word) || told.contains(word));
            match CAUSES.iter().find(|cause| fits(cause.0)) {
                Some((_, why, todo)) => because(why, todo),
                None => because(message, "`xebec describe` shows all that was tried"),
            }
        }
    }
}
