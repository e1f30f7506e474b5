//! The pod's NFS volumes: mounted before its containers start, and unmounted last.

use std::collections::BTreeSet;
use std::path::PathBuf;

use futures::future::join_all;
use k8s_openapi::api::core::v1::Container;
use xebec_node_plan::container::env_file::sources;
use xebec_node_plan::storage::volumes::{VolumeLocation, claim, location};

use super::PodContext;
use crate::volumes::VolumeError;
use crate::volumes::nfs::{self, NfsError};

/// Mounts the NFS volumes that are not mounted yet.
pub async fn mount(pod: &PodContext) -> Result<(), VolumeError> {
    let desired = &pod.desired;
    let source = desired.spec().volumes.iter().flatten().filter_map(|volume| {
        let location = location(&desired.pod, volume, &desired.references);
        if let Some(Ok(VolumeLocation::Nfs(source))) = location { Some((volume.name.as_str(), source)) } else { None }
    });
    let mounts = source.map(|(name, source)| async move {
        let mounted = nfs::mount(&source, &directory(pod).join(name), &pod.volumes().join(name)).await;
        mounted.map_err(volume_error(name))
    });
    join_all(mounts).await.into_iter().collect()
}

/// Returns the mount points of the pod's NFS volumes.
pub(crate) fn mount_points(pod: &PodContext) -> Vec<PathBuf> {
    // Uses the symlinks, which do not depend on data from the masters.
    let names = pod
        .desired
        .spec()
        .volumes
        .iter()
        .flatten()
        .filter(|volume| volume.nfs.is_some() || claim(&pod.desired.pod, volume).is_some());
    let targets = names.filter_map(|volume| std::fs::read_link(pod.volumes().join(&volume.name)).ok());
    targets.filter(|target| target.starts_with(directory(pod))).collect()
}

/// Checks that the servers of the container's NFS volumes respond. A runtime that blocks on one cannot serve other
/// containers.
pub async fn check(pod: &PodContext, container: &Container) -> Result<(), VolumeError> {
    if !directory(pod).exists() {
        return Ok(());
    }
    let mounted = container.volume_mounts.iter().flatten().map(|mount| mount.name.as_str());
    let names: BTreeSet<&str> = mounted.chain(sources(container).map(|file| file.volume_name.as_str())).collect();
    let checks = names
        .into_iter()
        .map(|name| async move { nfs::check(&directory(pod).join(name)).await.map_err(volume_error(name)) });
    join_all(checks).await.into_iter().collect()
}

/// Unmounts the pod's NFS volumes, once no container uses them.
pub async fn unmount(pod: &PodContext) -> Result<(), NfsError> {
    nfs::unmount(&directory(pod)).await
}

pub(super) fn directory(pod: &PodContext) -> PathBuf {
    pod.node.layout.nfs().join(pod.uid())
}

fn volume_error(name: &str) -> impl FnOnce(NfsError) -> VolumeError {
    let volume = name.to_owned();
    move |source| VolumeError::Nfs { volume, source }
}
