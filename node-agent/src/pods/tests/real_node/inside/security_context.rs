//! Checks the users, groups and privileges of containers.

use super::*;

/// A container's default capabilities.
const DEFAULT_CAPABILITIES: &str = "00000000a80425fb";
const NO_CAPABILITIES: &str = "0000000000000000";

pub(super) fn check_pods() -> Vec<CheckPod> {
    let scratch = json!([{"name": "demo", "emptyDir": {}}]);
    let ids = json!({"runAsUser": 1000, "runAsGroup": 3000, "fsGroup": 2000, "supplementalGroups": [4000]});
    let image_defaults = json!({"image": WEB_IMAGE, "command": null, "env": [{"name": "SIZE", "value": "large"}]});
    let strict = json!({"securityContext": {"runAsUser": 101, "supplementalGroupsPolicy": "Strict"}});
    let context = |context: Value| json!({"securityContext": context});
    vec![
        CheckPod::new("plain", &json!({}), &json!({}), PLAIN),
        CheckPod::new(
            "numbered",
            &json!({"volumeMounts": [{"name": "demo", "mountPath": "/demo"}]}),
            &json!({"securityContext": ids, "volumes": scratch}),
            EXPLICIT_IDS,
        )
        .with_status(vec![(
            "/containerStatuses/0/user/linux",
            json!({"uid": 1000, "gid": 3000, "supplementalGroups": [3000, 4000, 2000]}),
        )]),
        CheckPod::new(
            "overruled",
            &context(json!({"runAsUser": 2000, "allowPrivilegeEscalation": false})),
            &context(json!({"runAsUser": 1000})),
            &[("id -u", "2000"), ("id -g", "0"), ("of NoNewPrivs", "1")],
        ),
        CheckPod::new("of-image", &image_defaults, &json!({}), IMAGE_USER),
        CheckPod::new(
            "known",
            &json!({}),
            &context(json!({"runAsUser": 101})),
            &[("id -g", "102"), ("of Groups", "50 102")],
        ),
        CheckPod::new("strict", &json!({}), &strict, &[("id -g", "102"), ("of Groups", "102")]),
        CheckPod::new("restricted", &context(restricted()), &json!({}), RESTRICTED)
            .with_status(vec![("/containerStatuses/0/state/terminated/message", json!("bye\n"))]),
        CheckPod::new(
            "few",
            &context(json!({"capabilities": {"drop": ["ALL"], "add": ["CHOWN", "NET_BIND_SERVICE"]}})),
            &json!({}),
            FEW_CAPABILITIES,
        ),
        CheckPod::new(
            "more",
            &context(json!({"capabilities": {"add": ["NET_ADMIN", "SYS_TIME"]}})),
            &json!({}),
            &[("of CapEff", "00000000aa0435fb"), ("of CapBnd", "00000000aa0435fb")],
        ),
        CheckPod::new("privileged", &context(json!({"privileged": true})), &json!({}), PRIVILEGED),
    ]
}

const PLAIN: &[ShellCheck] = &[
    ("id -u", "0"),
    ("id -g", "0"),
    ("of Groups", "0"),
    ("pwd", "/"),
    ("umask", "0022"),
    ("of CapBnd", DEFAULT_CAPABILITIES),
    ("of CapEff", DEFAULT_CAPABILITIES),
    ("of CapInh", NO_CAPABILITIES),
    ("of CapAmb", NO_CAPABILITIES),
    ("of NoNewPrivs", "0"),
    ("of Seccomp", "0"),
    ("why 'echo x > /new'", ""),
    ("why 'chown 5:6 /etc/passwd'; stat -c %u:%g /etc/passwd", "5:6"),
    ("why 'hostname other'", "Operation not permitted"),
];

const EXPLICIT_IDS: &[ShellCheck] = &[
    ("id -u", "1000"),
    ("id -g", "3000"),
    ("of Groups", "2000 3000 4000"),
    ("of CapEff", NO_CAPABILITIES),
    ("of CapBnd", DEFAULT_CAPABILITIES),
    ("stat -c '%u %g %a' /demo", "0 2000 2777"),
    ("echo hello > /demo/file; stat -c '%u %g' /demo/file", "1000 2000"),
    ("why 'echo x > /etc/new'", "Permission denied"),
];

const IMAGE_USER: &[ShellCheck] = &[
    ("id -u", "101"),
    ("id -g", "102"),
    ("of Groups", "50 102"),
    ("pwd", "/srv/app"),
    ("echo $COLOUR", "grey"),
    ("echo $SIZE", "large"),
];

/// Returns the security context that the `restricted` Pod Security Standard requires.
fn restricted() -> Value {
    json!({
        "runAsNonRoot": true, "runAsUser": 65534, "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true,
        "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
    })
}

const RESTRICTED: &[ShellCheck] = &[
    ("id -u", "65534"),
    ("of CapBnd", NO_CAPABILITIES),
    ("of NoNewPrivs", "1"),
    ("of Seccomp", "2"),
    ("why 'echo x > /new'", "Read-only file system"),
    ("why 'echo x > /dev/shm/new'", ""),
    ("why 'echo bye > /dev/termination-log'", ""),
    ("why 'unshare -U true'", "Operation not permitted"),
];

const FEW_CAPABILITIES: &[ShellCheck] = &[
    ("of CapEff", "0000000000000401"),
    ("of CapBnd", "0000000000000401"),
    ("why 'chown 5 /etc/passwd'; stat -c %u /etc/passwd", "5"),
    ("why 'mknod /null c 1 3'", "Operation not permitted"),
];

const PRIVILEGED: &[ShellCheck] = &[
    // CAP_SYS_ADMIN.
    ("echo $((0x$(of CapEff) >> 21 & 1))", "1"),
    ("of NoNewPrivs", "0"),
    ("mounted /sys", "sysfs rw"),
    ("mounted /proc/sys", ""),
    ("grep ' /sys/fs/cgroup' /proc/mounts | grep -c ' cgroup2* ro'", "0"),
];
