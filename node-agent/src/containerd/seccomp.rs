//! Seccomp profiles in the format of the OCI runtime specification.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Map, Value, json};
use xebec_node_plan::container::seccomp::{Profile, allowed, may_create_namespaces};
use xebec_node_plan::container::security::ContainerSecurity;

use super::runtime::RuntimeError;

/// Returns a container's profile, if any. `directory` holds the node's `Localhost` profiles.
pub(super) fn seccomp(security: &ContainerSecurity, directory: &Path) -> Result<Option<Value>, RuntimeError> {
    match &security.seccomp {
        Profile::Unconfined => Ok(None),
        Profile::RuntimeDefault => Ok(Some(runtime_default(&security.capabilities))),
        Profile::Localhost(path) => read(&directory.join(path)).map(Some),
    }
}

/// Accepts only a JSON object: with `null` the container would run unconfined.
fn read(path: &Path) -> Result<Value, RuntimeError> {
    let failed =
        |error: String| RuntimeError::Invalid(format!("cannot use seccomp profile {}: {error}", path.display()));
    let bytes = std::fs::read(path).map_err(|error| failed(error.to_string()))?;
    let profile: Map<String, Value> = serde_json::from_slice(&bytes).map_err(|error| failed(error.to_string()))?;
    Ok(Value::Object(profile))
}

/// Returns the default allowlist profile, for the machine's native and compatibility architectures.
fn runtime_default(capabilities: &BTreeSet<String>) -> Value {
    let architectures = match std::env::consts::ARCH {
        "x86_64" => vec!["SCMP_ARCH_X86_64", "SCMP_ARCH_X86", "SCMP_ARCH_X32"],
        "aarch64" => vec!["SCMP_ARCH_AARCH64", "SCMP_ARCH_ARM"],
        _ => Vec::new(),
    };
    let mut calls = vec![json!({ "names": allowed(capabilities), "action": "SCMP_ACT_ALLOW" })];
    calls.extend(
        (0..FAMILY_COUNT)
            .filter(|family| !DENIED_FAMILIES.contains(family))
            .map(|family| allow("socket", ALL_BITS, family)),
    );
    calls.extend(PERSONALITIES.map(|personality| allow("personality", ALL_BITS, personality)));
    if !may_create_namespaces(capabilities) {
        calls.push(allow("clone", NAMESPACE_FLAGS, 0));
        // The flags of `clone3` are in memory, which a filter cannot inspect. On ENOSYS, callers fall back to `clone`.
        calls.push(json!({ "names": ["clone3"], "action": "SCMP_ACT_ERRNO", "errnoRet": libc::ENOSYS }));
    }
    json!({ "defaultAction": "SCMP_ACT_ERRNO", "architectures": architectures, "syscalls": calls })
}

/// Allows a syscall if the `mask` bits of its first argument equal `value`. The kernel ignores the upper 32 bits, so
/// the filter must too.
fn allow(call: &str, mask: u32, value: u32) -> Value {
    let argument = json!({ "index": 0, "value": mask, "valueTwo": value, "op": "SCMP_CMP_MASKED_EQ" });
    json!({ "names": [call], "action": "SCMP_ACT_ALLOW", "args": [argument] })
}

const ALL_BITS: u32 = u32::MAX;

/// Number of socket address families.
const FAMILY_COUNT: u32 = 46;
/// Denied families: the kernel crypto API, and sockets to the VM's host.
const DENIED_FAMILIES: [u32; 2] = [libc::AF_ALG.cast_unsigned(), libc::AF_VSOCK.cast_unsigned()];

/// Allowed `personality` values: Linux and 32-bit Linux, each optionally with UNAME26, and the query for the current
/// value.
const PERSONALITIES: [u32; 5] = [0, 0x8, 0x2_0000, 0x2_0008, u32::MAX];

/// The `clone` flags that create namespaces.
const NAMESPACE_FLAGS: u32 = (libc::CLONE_NEWCGROUP
    | libc::CLONE_NEWIPC
    | libc::CLONE_NEWNET
    | libc::CLONE_NEWNS
    | libc::CLONE_NEWPID
    | libc::CLONE_NEWUSER
    | libc::CLONE_NEWUTS)
    .cast_unsigned();

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_empty_or_null_profile_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let security =
            ContainerSecurity { seccomp: Profile::Localhost("own.json".into()), ..ContainerSecurity::default() };
        let found = || seccomp(&security, directory.path()).map_err(|error| error.to_string());
        assert!(found().unwrap_err().contains("own.json: No such file"));
        for text in ["", "null"] {
            std::fs::write(directory.path().join("own.json"), text).unwrap();
            assert!(found().is_err(), "{text:?}");
        }
        std::fs::write(directory.path().join("own.json"), r#"{"defaultAction": "SCMP_ACT_ALLOW"}"#).unwrap();
        assert_eq!(found(), Ok(Some(json!({"defaultAction": "SCMP_ACT_ALLOW"}))));
    }

    #[test]
    fn default_profile_denies_unlisted_syscalls() {
        let profile = runtime_default(&BTreeSet::new());
        assert_eq!(profile["defaultAction"], "SCMP_ACT_ERRNO");
        let rules = |name: &str| -> Vec<(&str, u64)> {
            let matching_rules =
                profile["syscalls"].as_array().unwrap().iter().filter(|rule| rule["names"] == json!([name]));
            let value = |rule: &Value| rule["args"][0]["valueTwo"].as_u64().unwrap_or_default();
            matching_rules.map(|rule| (rule["action"].as_str().unwrap(), value(rule))).collect()
        };
        let families: Vec<u64> = rules("socket").into_iter().map(|(_, family)| family).collect();
        let has = |family: i32| families.contains(&u64::from(family.unsigned_abs()));
        assert!([libc::AF_UNIX, libc::AF_INET6, libc::AF_NETLINK].into_iter().all(has));
        assert!(!has(libc::AF_ALG) && !has(libc::AF_VSOCK), "{families:?}");
        assert_eq!(rules("clone"), [("SCMP_ACT_ALLOW", 0)]);
        assert_eq!(rules("clone3"), [("SCMP_ACT_ERRNO", 0)]);
        let admin = runtime_default(&BTreeSet::from(["CAP_SYS_ADMIN".to_owned()]));
        assert_eq!(admin["syscalls"].as_array().unwrap().len() + 2, profile["syscalls"].as_array().unwrap().len());
    }
}
