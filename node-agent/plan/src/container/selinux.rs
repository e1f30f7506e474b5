//! Computes the SELinux labels of a container that requests them.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{Container, PodSpec, SELinuxOptions};
use xebec_model::pod_resources::containers;

/// The number of MCS categories in distribution policies.
const CATEGORIES: u32 = 1024;

/// SELinux labels, each in the form `user:role:type:level`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SelinuxLabels {
    /// The label of the container's processes.
    pub process: String,
    /// The label of its files.
    pub file: String,
    /// The label of its image layers, which all containers may read.
    pub layer: String,
}

/// The reason why a container's labels cannot be computed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LabelError {
    /// The policy lacks this container context.
    #[error("the node's policy has no \"{0}\" in contexts/lxc_contexts")]
    Policy(&'static str),
    /// The field contains a character that is not allowed in a label.
    #[error("seLinuxOptions.{0} contains characters that are not allowed in a label")]
    Option(&'static str),
}

/// Returns the container's SELinux options, or else its pod's. Empty options, which many charts set, count as unset.
pub fn requested_options<'a>(spec: &'a PodSpec, container: &'a Container) -> Option<&'a SELinuxOptions> {
    let container_options = container.security_context.as_ref().and_then(|context| context.se_linux_options.as_ref());
    let pod_options = spec.security_context.as_ref().and_then(|context| context.se_linux_options.as_ref());
    container_options.into_iter().chain(pod_options).find(|options| **options != SELinuxOptions::default())
}

/// Whether any container of the pod has SELinux options.
pub fn is_requested(spec: &PodSpec) -> bool {
    containers(spec).any(|container| requested_options(spec, container).is_some())
}

impl SelinuxLabels {
    /// Applies the requested options to the policy's container contexts (`lxc_contexts`), with `pod_level` as the
    /// default level. Files retain their role and type.
    pub fn new(contexts: &str, pod_level: &str, options: &SELinuxOptions) -> Result<SelinuxLabels, LabelError> {
        let [user, role, kind] = context(contexts, "process")?;
        let [file_user, file_role, file_kind] = context(contexts, "file")?;
        let level = checked_part("level", &options.level, ":,.-")?.unwrap_or(pod_level);
        let own_user = checked_part("user", &options.user, "_.-")?;
        let role = checked_part("role", &options.role, "_.-")?.unwrap_or(role);
        let kind = checked_part("type", &options.type_, "_.-")?.unwrap_or(kind);
        Ok(SelinuxLabels {
            process: [own_user.unwrap_or(user), role, kind, level].join(":"),
            file: [own_user.unwrap_or(file_user), file_role, file_kind, level].join(":"),
            layer: format!("{}:s0", context(contexts, "ro_file")?.join(":")),
        })
    }
}

/// Returns user, role and type from a line such as `file = "system_u:object_r:container_file_t:s0"`.
fn context<'a>(contexts: &'a str, name: &'static str) -> Result<[&'a str; 3], LabelError> {
    let mut lines = contexts.lines().filter_map(|line| line.split_once('='));
    let label = lines.find(|(key, _)| key.trim() == name).map(|(_, label)| label.trim().trim_matches('"'));
    let parts: Vec<&str> = label.unwrap_or_default().split(':').take(3).collect();
    parts.try_into().map_err(|_| LabelError::Policy(name))
}

/// Validates one part of a label. Labels are passed as mount options, so they must not be able to inject others.
fn checked_part<'a>(
    field: &'static str,
    text: &'a Option<String>,
    allowed_symbols: &str,
) -> Result<Option<&'a str>, LabelError> {
    match text.as_deref().filter(|text| !text.is_empty()) {
        Some(text)
            if !text
                .chars()
                .all(|character| character.is_ascii_alphanumeric() || allowed_symbols.contains(character)) =>
        {
            Err(LabelError::Option(field))
        }
        text => Ok(text),
    }
}

/// Returns an MCS level with two categories that no other pod has, so that pods cannot read each other's files. The
/// search starts at `random`.
pub fn free_level(taken: &BTreeSet<String>, random: u32) -> Option<String> {
    let pair_count = CATEGORIES * CATEGORIES;
    let pairs = (0..pair_count)
        .map(|step| (random % pair_count + step) % pair_count)
        .map(|pair| (pair / CATEGORIES, pair % CATEGORIES));
    let mut levels = pairs.filter(|(low, high)| low < high).map(|(low, high)| format!("s0:c{low},c{high}"));
    levels.find(|level| !taken.contains(level))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const CONTEXTS: &str = "process = \"system_u:system_r:container_t:s0\"\n\
        ro_file=\"system_u:object_r:container_ro_file_t:s0\"\nfile = \"system_u:object_r:container_file_t:s0\"\n";

    fn labels(contexts: &str, options: Value) -> Result<[String; 2], LabelError> {
        let labels = SelinuxLabels::new(contexts, "s0:c1,c2", &serde_json::from_value(options).unwrap())?;
        assert_eq!(labels.layer, "system_u:object_r:container_ro_file_t:s0");
        Ok([labels.process, labels.file])
    }

    #[test]
    fn unset_fields_default_to_the_policy() {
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
    fn label_cannot_inject_mount_options() {
        assert_eq!(labels(CONTEXTS, json!({"level": "s0\",upperdir=/etc"})), Err(LabelError::Option("level")));
        assert_eq!(labels(CONTEXTS, json!({"user": "u:object_r:shadow_t"})), Err(LabelError::Option("user")));
    }

    #[test]
    fn pods_get_distinct_levels() {
        let mut taken = BTreeSet::new();
        let mut next = |random| free_level(&taken, random).filter(|level| taken.insert(level.clone())).unwrap();
        assert_eq!([next(5), next(5), next(u32::MAX)], ["s0:c0,c5", "s0:c0,c6", "s0:c0,c1"]);
    }
}
