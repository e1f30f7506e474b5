//! Decides whether a pod may have its volumes while other pods on the node hold them.
//!
//! A controller replaces a pod as soon as it is deleted, and the API may have forgotten a pod that still runs. Only the
//! node knows when a process has ended, so only the node can keep two servers off one directory.

use std::collections::BTreeSet;
use std::path::PathBuf;

use k8s_openapi::api::core::v1::Volume;
use xebec_model::storage::builtin_drivers::inline_csi_source;

use crate::desired::Desired;
use crate::pod::observed::{Observed, Preparation};
use crate::pod::stage::stop_cause;
use crate::storage::access::{access_modes, is_written, persistent_volume};
use crate::storage::volumes::claim;
use crate::unix_millis::UnixMillis;

/// The kubelet's wording.
const ONE_POD_MESSAGE: &str = "volume uses the ReadWriteOncePod access mode and is already in use by another pod";

/// Identifies data. Two volumes with a common key are the same.
#[derive(Clone, Debug, PartialEq, Eq)]
enum DataKey {
    /// Namespace and name.
    Claim(String, String),
    Path(PathBuf),
    /// Server and path.
    Nfs(String, PathBuf),
    /// Driver and handle.
    Driver(String, String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sharing {
    OnePod,
    /// `ReadWriteOnce`, which usually has one writer.
    OneNode,
    Many,
    /// Not a claim, so nothing says whether it is meant to be shared.
    Unknown,
}

#[derive(Clone, Debug)]
struct VolumeUse {
    name: String,
    keys: Vec<DataKey>,
    sharing: Sharing,
    is_written: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Life {
    Active,
    /// The masters have not confirmed that it is still wanted.
    Unconfirmed,
    Stopping,
    /// Stopping, and gone from the API.
    Removed,
    Finished,
}

/// A pod, as far as its persistent volumes are concerned.
#[derive(Clone, Debug)]
pub struct VolumeUser {
    namespace: String,
    name: String,
    controller: Option<String>,
    /// The controller's name without the template hash.
    workload: Option<String>,
    life: Life,
    has_run: bool,
    /// Known only from the node's own records.
    is_resumed: bool,
    is_set_up: bool,
    volumes: Vec<VolumeUse>,
}

/// Why a pod cannot have its volumes yet.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Obstacle {
    /// Whether another pod is to be stopped is not known yet.
    Unconfirmed,
    /// Another pod is in the way, as this message says.
    InUse(String),
}

impl VolumeUser {
    /// `is_syncing` means that the masters are sending all pods, and may yet report this one as deleted.
    pub fn new(desired: &Desired, observed: &Observed, is_syncing: bool, now: UnixMillis) -> VolumeUser {
        let metadata = &desired.pod.metadata;
        let owner = metadata.owner_references.iter().flatten().find(|owner| owner.controller == Some(true));
        let controller = owner.map(|owner| format!("{}/{}", owner.kind, owner.name));
        let hash =
            metadata.labels.as_ref().and_then(|labels| labels.get("pod-template-hash")).map_or("", String::as_str);
        let life = if !observed.any_running() && observed.is_finished(desired.spec()) {
            Life::Finished
        } else if desired.removed {
            Life::Removed
        } else if observed.leaving_since.is_some() || stop_cause(desired, observed, now).is_some() {
            Life::Stopping
        } else if is_syncing || desired.references.is_pending() {
            Life::Unconfirmed
        } else {
            Life::Active
        };
        VolumeUser {
            namespace: metadata.namespace.clone().unwrap_or_default(),
            name: metadata.name.clone().unwrap_or_default(),
            workload: controller.as_ref().map(|name| name.strip_suffix(hash).unwrap_or(name).to_owned()),
            controller,
            life,
            // A static pod must start without the masters too.
            has_run: observed.file.is_some() || observed.containers.values().any(|record| record.starts > 0),
            is_resumed: desired.references.is_pending(),
            is_set_up: observed.volumes == Preparation::Ready,
            volumes: desired.spec().volumes.iter().flatten().filter_map(|volume| volume_use(desired, volume)).collect(),
        }
    }

    /// Decides whether this pod may join the `holders`. If so, returns its volumes whose files must keep their group:
    /// those that a holder writes to, or all after a reboot, when a backup may start before its database.
    pub fn admit(&self, holders: &[VolumeUser]) -> Result<BTreeSet<String>, Obstacle> {
        let mut settled = BTreeSet::new();
        for volume in &self.volumes {
            let others = holders.iter().filter(|holder| holder.life != Life::Finished);
            let others: Vec<&VolumeUser> = others.filter(|holder| holder.uses_of(volume).next().is_some()).collect();
            self.check(volume, &others)?;
            if self.has_run
                || others.iter().any(|other| other.is_set_up && other.uses_of(volume).any(|used| used.is_written))
            {
                settled.insert(volume.name.clone());
            }
        }
        Ok(settled)
    }

    fn check(&self, volume: &VolumeUse, others: &[&VolumeUser]) -> Result<(), Obstacle> {
        if let Some(other) = others.first().filter(|_| volume.sharing == Sharing::OnePod) {
            return Err(self.in_use(volume, other, ONE_POD_MESSAGE));
        }
        let writers =
            || others.iter().filter(|other| volume.is_written && other.uses_of(volume).any(|used| used.is_written));
        // A third writer of another workload, such as a backup, does not show that two servers can share the data.
        let runs_side_by_side =
            |pod: &VolumeUser| writers().any(|other| other.life == Life::Active && pod.is_of_workload_of(other));
        for other in writers() {
            let is_in_the_way = self.succeeds(other)
                || (self.may_succeed(other, volume.sharing) && !runs_side_by_side(self) && !runs_side_by_side(other));
            // The masters have sent the other pod and not this one, which it may have replaced.
            if self.is_resumed && !other.is_resumed && (other.succeeds(self) || other.is_of_workload_of(self)) {
                return Err(Obstacle::Unconfirmed);
            }
            match other.life {
                Life::Unconfirmed if !self.has_run => return Err(Obstacle::Unconfirmed),
                Life::Stopping | Life::Removed if is_in_the_way => {
                    return Err(self.in_use(volume, other, "this pod starts when that one has stopped"));
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn succeeds(&self, other: &VolumeUser) -> bool {
        self.namespace == other.namespace
            && (self.name == other.name || (self.controller.is_some() && self.controller == other.controller))
    }

    /// Whether this may be the same server after a rollout, or under another name or kind.
    fn may_succeed(&self, other: &VolumeUser, sharing: Sharing) -> bool {
        // Unrelated daemons share the host's directories, and one that hangs must not keep out the others.
        let is_daemon = self.controller.as_ref().is_some_and(|name| name.starts_with("DaemonSet/"));
        match sharing {
            Sharing::OnePod | Sharing::OneNode => true,
            Sharing::Unknown => self.namespace == other.namespace && !is_daemon,
            Sharing::Many => self.is_of_workload_of(other),
        }
    }

    fn is_of_workload_of(&self, other: &VolumeUser) -> bool {
        self.namespace == other.namespace && self.workload.is_some() && self.workload == other.workload
    }

    fn uses_of(&self, volume: &VolumeUse) -> impl Iterator<Item = &VolumeUse> {
        self.volumes.iter().filter(|own| own.keys.iter().any(|key| volume.keys.contains(key)))
    }

    fn in_use(&self, volume: &VolumeUse, other: &VolumeUser, detail: &str) -> Obstacle {
        let holder = if self.namespace != other.namespace {
            "a pod in another namespace".to_owned()
        } else if other.life == Life::Removed {
            format!("the deleted pod {}", other.name)
        } else {
            format!("pod {}", other.name)
        };
        Obstacle::InUse(format!("volume \"{}\" is still in use by {holder}: {detail}", volume.name))
    }
}

fn volume_use(desired: &Desired, volume: &Volume) -> Option<VolumeUse> {
    let namespace = || desired.pod.metadata.namespace.clone().unwrap_or_default();
    let spec = persistent_volume(desired, volume).and_then(|volume| volume.spec.as_ref());
    let host_path = volume.host_path.as_ref().or(spec.and_then(|spec| spec.host_path.as_ref()));
    let nfs = volume.nfs.as_ref().or(spec.and_then(|spec| spec.nfs.as_ref()));
    let csi = spec.and_then(|spec| spec.csi.as_ref());
    let keys = [
        claim(&desired.pod, volume).map(|name| DataKey::Claim(namespace(), name)),
        host_path.map(|source| DataKey::Path(PathBuf::from(&source.path))),
        spec.and_then(|spec| spec.local.as_ref()).map(|source| DataKey::Path(PathBuf::from(&source.path))),
        nfs.map(|source| DataKey::Nfs(source.server.clone(), PathBuf::from(&source.path))),
        csi.map(|source| DataKey::Driver(source.driver.clone(), source.volume_handle.clone())),
        inline_csi_source(volume).map(|(source, handle)| DataKey::Driver(source.driver, handle)),
    ];
    let keys: Vec<DataKey> = keys.into_iter().flatten().collect();
    let has_mode = |wanted: &str| access_modes(desired, volume).iter().any(|mode| mode == wanted);
    let sharing = if has_mode("ReadWriteOncePod") {
        Sharing::OnePod
    } else if has_mode("ReadWriteMany") {
        Sharing::Many
    } else if has_mode("ReadWriteOnce") {
        Sharing::OneNode
    } else {
        Sharing::Unknown
    };
    let is_written = is_written(desired, volume);
    (!keys.is_empty()).then(|| VolumeUse { name: volume.name.clone(), keys, sharing, is_written })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::desired::claimed_volume::ClaimedVolume;
    use crate::desired::references::References;

    /// `name` is the Deployment, the template hash and the pod's suffix.
    fn user(name: &str, volume: &Value, mode: &str, life: Life) -> VolumeUser {
        let owner =
            json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name[..3], "uid": "u", "controller": true});
        let pod = json!({
            "metadata": {"name": name, "ownerReferences": [owner], "labels": {"pod-template-hash": name[2..3]}},
            "spec": {"volumes": [volume], "containers": [{"name": "c", "volumeMounts": [{"name": "v", "mountPath": "/v"}]}]},
        });
        let volume =
            serde_json::from_value(json!({"spec": {"accessModes": [mode], "local": {"path": "/data"}}})).unwrap();
        let mut references = References::default();
        references.put_claimed("data", ClaimedVolume { volume, ..ClaimedVolume::default() });
        let desired = Desired { pod: serde_json::from_value(pod).unwrap(), removed: false, references };
        VolumeUser { life, ..VolumeUser::new(&desired, &Observed::default(), false, UnixMillis(0)) }
    }

    fn data(read_only: bool) -> Value {
        json!({"name": "v", "persistentVolumeClaim": {"claimName": "data", "readOnly": read_only}})
    }

    #[test]
    fn pod_waits_for_its_predecessor_but_not_for_pods_that_share_on_purpose() {
        use Life::{Active, Finished, Removed, Stopping, Unconfirmed};
        let cases = [
            ("ReadWriteOnce", vec![("a-1-y", Active)], false),
            ("ReadWriteOnce", vec![("a-1-y", Unconfirmed)], true),
            ("ReadWriteOnce", vec![("a-1-y", Stopping), ("b-1-y", Active)], true),
            ("ReadWriteOnce", vec![("b-1-y", Stopping)], true),
            ("ReadWriteOnce", vec![("b-1-y", Stopping), ("c-1-y", Active)], true),
            ("ReadWriteOnce", vec![("a-0-y", Stopping), ("a-0-z", Active)], false),
            ("ReadWriteMany", vec![("b-1-y", Stopping)], false),
            ("ReadWriteMany", vec![("a-1-y", Removed)], true),
            ("ReadWriteMany", vec![("a-0-y", Stopping)], true),
            ("ReadOnlyMany", vec![("a-1-y", Stopping)], false),
            ("ReadWriteOncePod", vec![("b-1-y", Active)], true),
            ("ReadWriteOncePod", vec![("b-1-y", Finished)], false),
        ];
        for (mode, others, waits) in cases {
            let holders: Vec<_> = others.iter().map(|(name, life)| user(name, &data(false), mode, *life)).collect();
            assert_eq!(user("a-1-x", &data(false), mode, Active).admit(&holders).is_err(), waits, "{mode} {others:?}");
        }
    }

    #[test]
    fn pod_does_not_resume_beside_a_possible_successor() {
        let host = json!({"name": "v", "hostPath": {"path": "/data"}});
        let pod =
            |name, is_resumed| VolumeUser { has_run: true, is_resumed, ..user(name, &host, "", Life::Unconfirmed) };
        for (holder, is_resumed, waits) in [("a-2-y", false, true), ("a-1-y", true, false), ("b-1-y", false, false)] {
            assert_eq!(pod("a-1-x", true).admit(&[pod(holder, is_resumed)]).is_err(), waits, "{holder}");
        }
    }

    #[test]
    fn pod_that_restarts_in_place_leaves_the_group_of_files_alone() {
        for has_run in [false, true] {
            let pod = VolumeUser { has_run, ..user("a-1-x", &data(false), "ReadWriteOnce", Life::Active) };
            assert_eq!(pod.admit(&[]).unwrap().contains("v"), has_run);
        }
    }

    #[test]
    fn same_data_is_recognised_in_every_type_of_volume() {
        let host = |path| json!({"name": "v", "hostPath": {"path": path}});
        let nfs = |server| json!({"name": "v", "nfs": {"server": server, "path": "/data"}});
        let iscsi = |lun| json!({"name": "v", "iscsi": {"targetPortal": "p", "iqn": "i", "lun": lun}});
        let cases = [
            (host("/data/"), data(false), true),
            (host("/data"), host("/other"), false),
            (data(false), data(true), false),
            (nfs("a"), nfs("a"), true),
            (nfs("a"), nfs("b"), false),
            (iscsi(1), iscsi(1), true),
            (iscsi(1), iscsi(2), false),
        ];
        for (old, new, waits) in cases {
            let holder = user("b-1-y", &old, "ReadWriteOnce", Life::Stopping);
            assert_eq!(
                user("a-1-x", &new, "ReadWriteOnce", Life::Active).admit(&[holder]).is_err(),
                waits,
                "{old} {new}"
            );
        }
    }
}
