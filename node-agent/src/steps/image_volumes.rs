//! A pod's image volumes. The first container that mounts one pulls the image, as it does its own. It is mounted once,
//! so all containers see the same content until the pod ends.

use k8s_openapi::api::core::v1::{Container, PodSpec};
use xebec_node_plan::images::{PullPolicy, image_volumes, mounted_images};
use xebec_node_plan::pod::observed::ContainerRecord;

use super::start::{StartError, container_id};
use super::{PodContext, image, sandbox};
use crate::containerd::{ContainerOwner, RuntimeError};

/// Mounts the image volumes that a container uses. If an image has to be pulled first, returns its name.
pub(super) async fn mount(
    pod: &PodContext,
    container: &Container,
    record: &ContainerRecord,
) -> Result<Option<String>, StartError> {
    let runtime = &pod.node.runtime;
    for (volume, source) in mounted_images(pod.desired.spec(), container) {
        let mount_point = pod.volumes().join(volume);
        if runtime.has_mounted(&mount_point) {
            continue;
        }
        let reference = source.reference.as_deref().unwrap_or_default();
        let policy = PullPolicy::new(reference, source.pull_policy.as_deref());
        let Some(image) = image::find(pod, reference, policy, record.prior_volume_access(reference)).await? else {
            return Ok(Some(reference.to_owned()));
        };
        let owner = ContainerOwner { pod_uid: pod.uid().to_owned(), container: holder(volume), attempt: 0 };
        let users = sandbox::pod_namespaces(pod).paths(&pod.namespaces()).users;
        let mounted = runtime.mount_image(&id(pod.uid(), volume), &owner, &image, &mount_point, users.as_ref()).await;
        mounted.map_err(|source| StartError::ImageVolume { volume: volume.to_owned(), source })?;
    }
    Ok(None)
}

/// Releases the pod's image volumes, which must already be unmounted.
pub(super) async fn release(pod: &PodContext) -> Result<(), RuntimeError> {
    for id in ids(pod.uid(), pod.desired.spec()) {
        pod.node.runtime.delete(&id).await?;
    }
    Ok(())
}

/// Returns the runtime IDs of the image volumes that a pod may have mounted.
pub fn ids(uid: &str, spec: &PodSpec) -> Vec<String> {
    image_volumes(spec).map(|(volume, _)| id(uid, volume)).collect()
}

fn id(uid: &str, volume: &str) -> String {
    container_id(uid, &holder(volume), 0)
}

/// Returns the pseudo-container name that holds a volume. It is not a valid container name, so it cannot collide.
fn holder(volume: &str) -> String {
    format!("(volume {volume})")
}
