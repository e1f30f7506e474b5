//! Checks volumes, and what the containers of a pod share.

use super::*;

pub(super) fn check_pods(host_dir: &Path) -> Vec<CheckPod> {
    vec![
        CheckPod::new("files", &mounts(), &json!({"serviceAccountName": "web", "volumes": volumes()}), FILES),
        read_only(),
        host_paths(host_dir),
        multiple_containers(),
    ]
}

fn volumes() -> Value {
    let item = |path: &str, field: &str| json!({"path": path, "fieldRef": {"fieldPath": field}});
    let deep = json!({"key": "sky", "path": "deep/sky", "mode": 0o400});
    let pod_items = [item("labels", "metadata.labels"), item("notes", "metadata.annotations")];
    json!([
        {"name": "some", "configMap": {"name": "colours", "items": [deep]}},
        {"name": "all", "configMap": {"name": "colours"}},
        {"name": "secret", "secret": {"secretName": "keys", "defaultMode": 0o400}},
        {"name": "pod", "downwardAPI": {"items": pod_items}},
        {"name": "joined", "projected": {"defaultMode": 0o440, "sources": [
            {"configMap": {"name": "colours", "items": [{"key": "sea", "path": "sea"}]}},
            {"secret": {"name": "keys"}},
            {"downwardAPI": {"items": [item("namespace", "metadata.namespace")]}},
            {"serviceAccountToken": {"path": "token", "audience": "vault"}},
        ]}},
        {"name": "none", "configMap": {"name": "none", "optional": true}},
        {"name": "scratch", "emptyDir": {}},
        {"name": "fast", "emptyDir": {"medium": "Memory", "sizeLimit": "1Mi"}},
    ])
}

fn mounts() -> Value {
    json!({
        "env": [{"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}],
        "volumeMounts": [
            {"name": "some", "mountPath": "/some"},
            {"name": "all", "mountPath": "/all", "readOnly": false},
            {"name": "all", "mountPath": "/etc/sky.conf", "subPath": "sky"},
            {"name": "secret", "mountPath": "/secret"},
            {"name": "pod", "mountPath": "/pod"},
            {"name": "joined", "mountPath": "/joined"},
            {"name": "none", "mountPath": "/none"},
            {"name": "scratch", "mountPath": "/scratch"},
            {"name": "scratch", "mountPath": "/part", "subPath": "a/b"},
            {"name": "scratch", "mountPath": "/own", "subPathExpr": "of/$(POD)"},
            {"name": "scratch", "mountPath": "/seen", "readOnly": true},
            {"name": "fast", "mountPath": "/scratch/fast"},
        ],
    })
}

const FILES: &[ShellCheck] = &[
    ("ls /some", "deep"),
    ("cat /some/deep/sky", "blue"),
    ("stat -Lc %a /some/deep/sky", "400"),
    ("ls /all", "not-a-name sea sky"),
    ("cat /all/sky", "blue"),
    ("stat -Lc %a /all/sky", "644"),
    ("readlink /all/sky", "..data/sky"),
    ("why 'echo x > /all/sky'", "Read-only file system"),
    ("why 'echo x > /all/new'", "Read-only file system"),
    ("cat /etc/sky.conf", "blue"),
    ("cat /secret/door", "sesame"),
    ("stat -Lc %a /secret/door", "400"),
    // In memory that is never swapped.
    ("mounted /secret", "ramfs ro"),
    ("cat /pod/labels", "app=\"till\" tier=\"front\""),
    ("cat /pod/notes", "note=\"a \\\"quoted\\\" word\""),
    ("ls /joined", "door namespace sea token"),
    ("cat /joined/namespace", "shop"),
    ("cat /joined/sea", "green"),
    ("cat /joined/token", "shop/web files vault"),
    ("stat -Lc %a /joined/sea", "440"),
    ("ls /none", ""),
    ("stat -c '%u %g %a' /scratch", "0 0 777"),
    ("stat -c '%u %g %a' /part", "0 0 777"),
    ("echo part > /part/file; cat /scratch/a/b/file", "part"),
    ("echo own > /own/file; cat /scratch/of/files/file", "own"),
    ("echo seen > /scratch/file; cat /seen/file", "seen"),
    ("why 'echo x > /seen/file'", "Read-only file system"),
    ("mounted /scratch/fast", "tmpfs rw"),
    ("df -k /scratch/fast | awk 'END { print $2 }'", "1024"),
    ("head -c 2000000 /dev/zero 2>/dev/null > /scratch/fast/file; stat -c %s /scratch/fast/file", "1048576"),
    ("cat /data/seed", "seed"),
    ("echo x > /data/new; cat /data/new", "x"),
    ("cat /dev/termination-log", ""),
    ("stat -c %a /dev/termination-log", "666"),
];

/// Checks what is writable although the root file system is read-only.
fn read_only() -> CheckPod {
    let container = json!({
        "securityContext": {"readOnlyRootFilesystem": true},
        "volumeMounts": [{"name": "tmp", "mountPath": "/tmp"}],
    });
    let checks = &[
        ("why 'echo x > /new'", "Read-only file system"),
        ("why 'echo x > /etc/passwd'", "Read-only file system"),
        ("echo x > /tmp/new; cat /tmp/new", "x"),
        ("echo x > /data/new; cat /data/new /data/seed", "x seed"),
        ("echo x > /dev/shm/new; cat /dev/shm/new", "x"),
    ];
    CheckPod::new("read-only", &container, &json!({"volumes": [{"name": "tmp", "emptyDir": {}}]}), checks)
}

/// Checks `hostPath` directories and files, which are created if their type requests it.
fn host_paths(host_dir: &Path) -> CheckPod {
    let volume =
        |name: &str, kind: &str| json!({"name": name, "hostPath": {"path": host_dir.join(name), "type": kind}});
    let volumes = [volume("made", "DirectoryOrCreate"), volume("file", "FileOrCreate"), volume("plain", "")];
    let mounts = ["made", "file", "plain"].map(|name| json!({"name": name, "mountPath": format!("/{name}")}));
    let checks = &[
        ("stat -c '%F %a' /made", "directory 755"),
        ("stat -c '%s %a' /file", "0 644"),
        ("echo x > /file; cat /file", "x"),
        ("echo x > /plain/new; ls /plain", "new"),
    ];
    CheckPod::new("of-node", &json!({"volumeMounts": mounts}), &json!({"volumes": volumes}), checks)
}

/// Checks that init containers run in order before all others, which then run concurrently.
fn multiple_containers() -> CheckPod {
    let mounts = json!([{"name": "work", "mountPath": "/job"}]);
    let other = |name: &str, script: &str| {
        let mut container = shell(script);
        container["name"] = json!(name);
        container["volumeMounts"] = mounts.clone();
        container
    };
    let mut sidecar = other("sidecar", "echo sidecar >> /job/order; sleep 1000");
    sidecar["restartPolicy"] = json!("Always");
    let has_written = json!({"command": ["sh", "-c", "[ $(wc -l < /job/order) = 2 ]"]});
    sidecar["startupProbe"] =
        json!({"exec": has_written, "periodSeconds": 1, "timeoutSeconds": 30, "failureThreshold": 30});
    let last = other("last", "echo last >> /job/order");
    let sibling = other("beside", "hostname > /dev/shm/next; mv /dev/shm/next /dev/shm/name; sleep 1000");
    let spec = json!({
        "initContainers": [other("first", "echo first >> /job/order"), sidecar, last],
        "containers": [sibling],
        "volumes": [{"name": "work", "emptyDir": {}}],
    });
    let checks = &[
        ("cat /job/order", "first sidecar last"),
        ("until [ -e /dev/shm/name ]; do sleep 0.05; done; cat /dev/shm/name", "beside-others"),
    ];
    CheckPod::new("beside-others", &json!({"volumeMounts": mounts}), &spec, checks).with_status(vec![
        ("/phase", json!("Running")),
        ("/initContainerStatuses/0/state/terminated/exitCode", json!(0)),
        ("/initContainerStatuses/1/started", json!(true)),
        ("/containerStatuses/0/state/terminated/exitCode", json!(0)),
        ("/containerStatuses/1/ready", json!(true)),
    ])
}
