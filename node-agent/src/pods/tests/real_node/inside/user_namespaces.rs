//! Checks what root may do in a pod with a user namespace, and that it owns the pod's files.

use xebec_test_support::skip;

use super::*;
use crate::linux::system::has_user_namespaces;

/// Returns no pods on a kernel without support: nodes reject such pods there.
pub(super) fn check_pods() -> Vec<CheckPod> {
    if !has_user_namespaces() {
        skip::because("user namespaces for pods (Linux 6.4)");
        return Vec::new();
    }
    let mounts = json!([
        {"name": "scratch", "mountPath": "/scratch"},
        {"name": "scratch", "mountPath": "/part", "subPath": "a/b"},
        {"name": "secret", "mountPath": "/secret"},
        {"name": "model", "mountPath": "/model"},
    ]);
    let sysctls = json!([{"name": "kernel.shm_rmid_forced", "value": "1"}]);
    let spec = json!({
        "hostUsers": false,
        "securityContext": {"fsGroup": 2000, "sysctls": sysctls},
        "volumes": [
            {"name": "scratch", "emptyDir": {}},
            {"name": "secret", "secret": {"secretName": "keys"}},
            {"name": "model", "image": {"reference": IMAGE, "pullPolicy": "Never"}},
        ],
    });
    let bye = json!("bye\n");
    let check_pod = CheckPod::new("own-users", &json!({"volumeMounts": mounts}), &spec, USER_NAMESPACE);
    vec![check_pod.with_status(vec![("/containerStatuses/0/state/terminated/message", bye)])]
}

const USER_NAMESPACE: &[ShellCheck] = &[
    ("id -u", "0"),
    // On the host it is an unprivileged user.
    ("awk '{ print $1, ($2 >= 1879048192), $3 }' /proc/self/uid_map", "0 1 65536"),
    ("stat -c '%u %g' / /bin/busybox", "0 0 0 0"),
    ("why 'echo x > /new'; stat -c %u /new", "0"),
    ("why 'chown 5:6 /etc/passwd'; stat -c %u:%g /etc/passwd", "5:6"),
    ("echo again > /dev/stdout", "again"),
    ("cat /proc/sys/kernel/shm_rmid_forced", "1"),
    ("cat /proc/sys/net/ipv4/ip_unprivileged_port_start", "0"),
    ("hostname", "own-users"),
    ("mounted /secret", "tmpfs ro"),
    ("stat -Lc %u /secret/door; cat /secret/door", "0 sesame"),
    ("why 'echo x > /secret/new'", "Read-only file system"),
    ("stat -c '%u %g %a' /scratch", "0 2000 2777"),
    ("echo x > /part/file; chown 7 /part/file; stat -c '%u %g' /scratch/a/b/file", "7 2000"),
    ("stat -c %u /model/data/seed; cat /model/data/seed", "0 seed"),
    ("why 'echo x >> /etc/hosts'", ""),
    ("why 'echo x > /dev/shm/new'; stat -c %u /dev/shm/new", "0"),
    ("why 'echo bye > /dev/termination-log'", ""),
];
