//! The pod's volumes on NFS servers: mounted before its containers start, and unmounted after all else.

use std::collections::BTreeSet;
use std::path::PathBuf;

use futures::future::join_all;
use k8s_openapi::api::core::v1::Container;
use xebec_node_plan::env_file::sources;
use xebec_node_plan::volumes::{VolumeLocation, claim, location};

use super::PodContext;
use crate::volumes::VolumeError;
use crate::volumes::nfs::{self, NfsError};

/// Mounts those that are not.
pub async fn mount(pod: &PodContext) -> Result<(), VolumeError> {
    let desired = &pod.desired;
    let wanted = desired.spec().volumes.iter().flatten().filter_map(|volume| {
        let location = location(&desired.pod, volume, &desired.references);
        if let Some(Ok(VolumeLocation::Nfs(wanted))) = location { Some((volume.name.as_str(), wanted)) } else { None }
    });
    let mounts = wanted.map(|(name, wanted)| async move {
        let mounted = nfs::mount(&wanted, &directory(pod).join(name), &pod.volumes().join(name)).await;
        mounted.map_err(of_volume(name))
    });
    join_all(mounts).await.into_iter().collect()
}

/// Where they are mounted.
pub(crate) fn mount_points(pod: &PodContext) -> Vec<PathBuf> {
    // By the links, which need no word from the masters.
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

/// Whether the servers of the container's volumes answer. A runtime that waits for one keeps others from being served.
pub async fn check(pod: &PodContext, container: &Container) -> Result<(), VolumeError> {
    if !directory(pod).exists() {
        return Ok(());
    }
    let mounted = container.volume_mounts.iter().flatten().map(|mount| mount.name.as_str());
    let names: BTreeSet<&str> = mounted.chain(sources(container).map(|file| file.volume_name.as_str())).collect();
    let looks = names
        .into_iter()
        .map(|name| async move { nfs::check(&directory(pod).join(name)).await.map_err(of_volume(name)) });
    join_all(looks).await.into_iter().collect()
}

/// Unmounts them. No container has them any more.
pub async fn unmount(pod: &PodContext) -> Result<(), NfsError> {
    nfs::unmount(&directory(pod)).await
}

fn directory(pod: &PodContext) -> PathBuf {
    pod.node.layout.nfs().join(pod.uid())
}

fn of_volume(name: &str) -> impl FnOnce(NfsError) -> VolumeError {
    let volume = name.to_owned();
    move |source| VolumeError::Nfs { volume, source }
}
