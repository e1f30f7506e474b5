//! The labels of SELinux for a container that asks for some, and which volumes get them.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{Container, PodSpec, SELinuxOptions, Volume};
use xebec_api::pod::containers;

use crate::volumes::VolumeLocation;

/// How many categories the policies of distributions have.
const CATEGORIES: u32 = 1024;

/// Each as `user:role:type:level`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Labels {
    /// Of the container's processes.
    pub process: String,
    /// Of its files.
    pub file: String,
    /// Of the layers of its image, which all containers may read.
    pub layer: String,
}

/// A container cannot have labels.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LabelError {
    /// The policy does not say this of containers.
    #[error("the node's policy has no \"{0}\" in contexts/lxc_contexts")]
    Policy(&'static str),
    /// The field has a character that no label has.
    #[error("seLinuxOptions.{0} cannot be a part of a label")]
    Option(&'static str),
}

/// What a container asks for: by itself, or else by its pod. Many charts name the field and nothing in it.
pub fn asked<'a>(spec: &'a PodSpec, container: &'a Container) -> Option<&'a SELinuxOptions> {
    let own = container.security_context.as_ref().and_then(|context| context.se_linux_options.as_ref());
    let of_pod = spec.security_context.as_ref().and_then(|context| context.se_linux_options.as_ref());
    own.into_iter().chain(of_pod).find(|options| **options != SELinuxOptions::default())
}

/// Whether any container of a pod does.
pub fn are_asked(spec: &PodSpec) -> bool {
    containers(spec).any(|container| asked(spec, container).is_some())
}

impl Labels {
    /// What the policy has for containers (`lxc_contexts`) at the pod's level, but for what is asked. Files keep their role and type.
    pub fn new(contexts: &str, pod_level: &str, asked: &SELinuxOptions) -> Result<Labels, LabelError> {
        let [user, role, kind] = context(contexts, "process")?;
        let [file_user, file_role, file_kind] = context(contexts, "file")?;
        let level = part("level", &asked.level, ":,.-")?.unwrap_or(pod_level);
        let own_user = part("user", &asked.user, "_.-")?;
        let role = part("role", &asked.role, "_.-")?.unwrap_or(role);
        let kind = part("type", &asked.type_, "_.-")?.unwrap_or(kind);
        Ok(Labels {
            process: [own_user.unwrap_or(user), role, kind, level].join(":"),
            file: [own_user.unwrap_or(file_user), file_role, file_kind, level].join(":"),
            layer: format!("{}:s0", context(contexts, "ro_file")?.join(":")),
        })
    }
}

/// User, role and type of a line such as `file = "system_u:object_r:container_file_t:s0"`.
fn context<'a>(contexts: &'a str, name: &'static str) -> Result<[&'a str; 3], LabelError> {
    let mut lines = contexts.lines().filter_map(|line| line.split_once('='));
    let label = lines.find(|(key, _)| key.trim() == name).map(|(_, label)| label.trim().trim_matches('"'));
    let parts: Vec<&str> = label.unwrap_or_default().split(':').take(3).collect();
    parts.try_into().map_err(|_| LabelError::Policy(name))
}

/// Labels stand among the options of mounts, so nothing else may get in with them.
fn part<'a>(field: &'static str, text: &'a Option<String>, signs: &str) -> Result<Option<&'a str>, LabelError> {
    match text.as_deref().filter(|text| !text.is_empty()) {
        Some(text) if !text.chars().all(|one| one.is_ascii_alphanumeric() || signs.contains(one)) => {
            Err(LabelError::Option(field))
        }
        text => Ok(text),
    }
}

/// A level with two categories that no other pod has, so that none can read another's files. The search begins at `random`.
pub fn free_level(taken: &BTreeSet<String>, random: u32) -> Option<String> {
    let all = CATEGORIES * CATEGORIES;
    let pairs = (0..all).map(|step| (random % all + step) % all).map(|pair| (pair / CATEGORIES, pair % CATEGORIES));
    let mut levels = pairs.filter(|(low, high)| low < high).map(|(low, high)| format!("s0:c{low},c{high}"));
    levels.find(|level| !taken.contains(level))
}

/// Whether the files of a volume are the pod's to label. Those of the node and of servers are not.
pub fn is_labelled(volume: &Volume, location: Option<&VolumeLocation>) -> bool {
    match location {
        None => volume.host_path.is_none() && volume.image.is_none(),
        Some(VolumeLocation::Kept(_) | VolumeLocation::Local(_) | VolumeLocation::Driver { .. }) => true,
        Some(VolumeLocation::Host(_) | VolumeLocation::Device(_) | VolumeLocation::Nfs(_)) => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const CONTEXTS: &str = "process = \"system_u:system_r:container_t:s0\"\n\
        ro_file=\"system_u:object_r:container_ro_file_t:s0\"\nfile = \"system_u:object_r:container_file_t:s0\"\n";

    fn labels(contexts: &str, asked: Value) -> Result<[String; 2], LabelError> {
        let labels = Labels::new(contexts, "s0:c1,c2", &serde_json::from_value(asked).unwrap())?;
        assert_eq!(labels.layer, "system_u:object_r:container_ro_file_t:s0");
        Ok([labels.process, labels.file])
    }

    #[test]
    fn what_is_not_asked_for_is_as_the_policy_has_it() {
        assert_eq!(
            labels(CONTEXTS, json!({"type": "spc_t"})).unwrap(),
            ["system_u:system_r:spc_t:s0:c1,c2", "system_u:object_r:container_file_t:s0:c1,c2"]
        );
        assert_eq!(
            labels(CONTEXTS, json!({"user": "u", "role": "r", "level": "s0-s0:c0.c9"})).unwrap(),
            ["u:r:container_t:s0-s0:c0.c9", "u:object_r:container_file_t:s0-s0:c0.c9"]
        );
        assert_eq!(labels("process = a:b:c", json!({})), Err(LabelError::Policy("file")));
    }

    #[test]
    fn a_label_brings_no_option_of_a_mount() {
        assert_eq!(labels(CONTEXTS, json!({"level": "s0\",upperdir=/etc"})), Err(LabelError::Option("level")));
        assert_eq!(labels(CONTEXTS, json!({"user": "u:object_r:shadow_t"})), Err(LabelError::Option("user")));
    }

    #[test]
    fn no_two_pods_have_one_level() {
        let mut taken = BTreeSet::new();
        let mut next = |random| free_level(&taken, random).filter(|level| taken.insert(level.clone())).unwrap();
        assert_eq!([next(5), next(5), next(u32::MAX)], ["s0:c0,c5", "s0:c0,c6", "s0:c0,c1"]);
    }
}
