//! The security contexts of kubectl's debugging profiles.

use serde_json::{Value, json};

use crate::args::Profile;

/// Where the debug container runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DebugStyle {
    /// In a running pod.
    Ephemeral,
    /// In a copy of a pod.
    Copy,
    /// In its own pod on a node.
    Node,
}

/// Sets the container's security context for the profile.
pub(super) fn apply_profile(container: &mut Value, profile: Profile, style: DebugStyle) {
    match profile {
        Profile::Legacy => {}
        Profile::General if style == DebugStyle::Node => clear_security_context(container),
        Profile::General => add(container, &["SYS_PTRACE"]),
        Profile::Baseline => clear_security_context(container),
        Profile::Restricted => {
            container["securityContext"] = json!({
                "runAsNonRoot": true,
                "allowPrivilegeEscalation": false,
                "capabilities": { "drop": ["ALL"] },
                "seccompProfile": { "type": "RuntimeDefault" },
            });
        }
        Profile::Netadmin => add(container, &["NET_ADMIN", "NET_RAW"]),
        Profile::Sysadmin => set(container, "privileged", json!(true)),
    }
}

fn clear_security_context(container: &mut Value) {
    if let Some(fields) = container.as_object_mut() {
        fields.remove("securityContext");
    }
}

fn set(container: &mut Value, field: &str, value: Value) {
    if !container["securityContext"].is_object() {
        container["securityContext"] = json!({});
    }
    container["securityContext"][field] = value;
}

fn add(container: &mut Value, capabilities: &[&str]) {
    let mut merged = container["securityContext"]["capabilities"].clone();
    let mut added = merged["add"].as_array().cloned().unwrap_or_default();
    added.extend(capabilities.iter().map(|name| json!(name)));
    if !merged.is_object() {
        merged = json!({});
    }
    merged["add"] = Value::Array(added);
    set(container, "capabilities", merged);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(profile: Profile, style: DebugStyle, expected: Value) {
        let mut container = json!({"name": "a", "securityContext": {"capabilities": {"add": ["KILL"]}}});
        apply_profile(&mut container, profile, style);
        assert_eq!(container["securityContext"], expected, "{profile:?} {style:?}");
    }

    #[test]
    fn profiles_match_kubectl() {
        check(Profile::Legacy, DebugStyle::Copy, json!({"capabilities": {"add": ["KILL"]}}));
        check(Profile::General, DebugStyle::Copy, json!({"capabilities": {"add": ["KILL", "SYS_PTRACE"]}}));
        check(Profile::General, DebugStyle::Node, Value::Null);
        check(Profile::Baseline, DebugStyle::Ephemeral, Value::Null);
        check(Profile::Netadmin, DebugStyle::Node, json!({"capabilities": {"add": ["KILL", "NET_ADMIN", "NET_RAW"]}}));
        check(Profile::Sysadmin, DebugStyle::Node, json!({"capabilities": {"add": ["KILL"]}, "privileged": true}));
    }

    #[test]
    fn missing_security_context_is_created() {
        let mut container = json!({"name": "a"});
        apply_profile(&mut container, Profile::General, DebugStyle::Ephemeral);
        assert_eq!(container, json!({"name": "a", "securityContext": {"capabilities": {"add": ["SYS_PTRACE"]}}}));
    }
}
