//! Ephemeral containers, which users add to a running pod to debug it.
//!
//! Each is started once, as soon as the sandbox exists, and is never restarted. They affect neither the pod's phase nor
//! its readiness, and are stopped with the pod.

use k8s_openapi::api::core::v1::{Container, EphemeralContainer, PodSpec};

/// Returns the pod's ephemeral containers as regular containers without ports, probes, hooks or resources.
pub fn containers(spec: &PodSpec) -> impl Iterator<Item = Container> {
    spec.ephemeral_containers.iter().flatten().map(container)
}

fn container(ephemeral: &EphemeralContainer) -> Container {
    let ephemeral = ephemeral.clone();
    Container {
        name: ephemeral.name,
        image: ephemeral.image,
        image_pull_policy: ephemeral.image_pull_policy,
        command: ephemeral.command,
        args: ephemeral.args,
        working_dir: ephemeral.working_dir,
        env: ephemeral.env,
        env_from: ephemeral.env_from,
        volume_mounts: ephemeral.volume_mounts,
        security_context: ephemeral.security_context,
        stdin: ephemeral.stdin,
        stdin_once: ephemeral.stdin_once,
        tty: ephemeral.tty,
        termination_message_path: ephemeral.termination_message_path,
        termination_message_policy: ephemeral.termination_message_policy,
        ..Container::default()
    }
}

/// Returns the `targetContainerName` of the ephemeral container with this name, if it has one.
pub fn target<'a>(spec: &'a PodSpec, name: &str) -> Option<&'a str> {
    let ephemeral = spec.ephemeral_containers.iter().flatten().find(|ephemeral| ephemeral.name == name)?;
    ephemeral.target_container_name.as_deref().filter(|target| !target.is_empty())
}
