//! Checks environment variables, arguments and the downward API.

use super::*;

pub(super) fn check_pods() -> Vec<CheckPod> {
    let spec = json!({"serviceAccountName": "web"});
    vec![
        CheckPod::new("variables", &variables(), &spec, VARIABLES),
        CheckPod::new("described", &json!({"env": downward_api_env()}), &spec, DOWNWARD_API),
        env_from_file(),
        CheckPod::new(
            "sharing",
            &json!({"env": resources()}),
            &json!({"resources": with_limits()["resources"]}),
            WITH_POD_LIMITS,
        ),
        CheckPod::new("sized", &with_limits(), &json!({}), WITH_LIMITS)
            .with_status(vec![("/qosClass", json!("Burstable"))]),
        CheckPod::new("unsized", &json!({"env": resources()}), &json!({}), WITHOUT_LIMITS)
            .with_status(vec![("/qosClass", json!("BestEffort"))]),
    ]
}

fn variables() -> Value {
    json!({
        "args": ["zero", "$(GREETING)", "$$(GREETING)", "$(UNDEFINED)"],
        "envFrom": [
            {"configMapRef": {"name": "colours"}, "prefix": "C_"},
            {"secretRef": {"name": "keys"}},
            {"configMapRef": {"name": "none", "optional": true}},
        ],
        "env": [
            {"name": "GREETING", "value": "hello"},
            {"name": "SENTENCE", "value": "$(GREETING), $(C_sky)"},
            {"name": "ESCAPED", "value": "$$(GREETING)"},
            {"name": "UNKNOWN", "value": "$(UNDEFINED)"},
            {"name": "EARLY", "value": "$(LATE)"},
            {"name": "LATE", "value": "late"},
            {"name": "EMPTY"},
            {"name": "TWICE", "value": "one"},
            {"name": "TWICE", "value": "two"},
            {"name": "C_sea", "value": "grey"},
            {"name": "TEXT", "value": "one\ntwo"},
            {"name": "FROM_IMAGE", "value": "no"},
            {"name": "SERVICE", "value": "$(WEB_SERVICE_HOST)"},
            {"name": "SKY", "valueFrom": {"configMapKeyRef": {"name": "colours", "key": "sky"}}},
            {"name": "DOOR", "valueFrom": {"secretKeyRef": {"name": "keys", "key": "door"}}},
            {"name": "NIGHT", "valueFrom": {"configMapKeyRef": {"name": "colours", "key": "night", "optional": true}}},
            {"name": "LOST", "valueFrom": {"secretKeyRef": {"name": "none", "key": "door", "optional": true}}},
        ],
    })
}

const VARIABLES: &[ShellCheck] = &[
    ("echo $GREETING", "hello"),
    ("echo $SENTENCE", "hello, blue"),
    ("echo $ESCAPED", "$(GREETING)"),
    ("echo $UNKNOWN", "$(UNDEFINED)"),
    ("echo $EARLY", "$(LATE)"),
    ("echo ${EMPTY-unset}", ""),
    ("echo $TWICE", "two"),
    ("echo $C_sky", "blue"),
    ("echo $C_sea", "grey"),
    ("echo \"$TEXT\" | wc -l", "2"),
    ("echo $FROM_IMAGE", "no"),
    ("echo $PATH", "/bin"),
    ("echo $HOSTNAME", "variables"),
    ("echo $WEB_SERVICE_HOST", "10.43.0.9"),
    ("echo $SERVICE", "10.43.0.9"),
    ("echo $SKY", "blue"),
    ("echo $door $DOOR", "sesame sesame"),
    ("echo ${NIGHT-unset}", "unset"),
    ("echo ${LOST-unset}", "unset"),
    // Shells ignore such a name; other processes do not.
    ("tr '\\0' '\\n' < /proc/1/environ | grep not-a-name", "C_not-a-name=x"),
    ("echo $0", "zero"),
    ("echo $1", "hello"),
    ("echo $2", "$(GREETING)"),
    ("echo $3", "$(UNDEFINED)"),
];

/// Returns a variable for each downward API field.
fn downward_api_env() -> Value {
    let fields = [
        ("POD", "metadata.name"),
        ("NAMESPACE", "metadata.namespace"),
        ("ID", "metadata.uid"),
        ("APP", "metadata.labels['app']"),
        ("NONE", "metadata.labels['none']"),
        ("NOTE", "metadata.annotations['note']"),
        ("NODE", "spec.nodeName"),
        ("ACCOUNT", "spec.serviceAccountName"),
        ("HOST", "status.hostIP"),
        ("HOSTS", "status.hostIPs"),
        ("ADDRESS", "status.podIP"),
        ("ADDRESSES", "status.podIPs"),
    ];
    fields.map(|(name, path)| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}})).to_vec().into()
}

const DOWNWARD_API: &[ShellCheck] = &[
    ("echo $POD", "described"),
    ("echo $NAMESPACE", "shop"),
    ("echo $ID", "described"),
    ("echo $APP", "till"),
    ("echo ${NONE-unset}", ""),
    ("echo $NOTE", "a \"quoted\" word"),
    ("echo $NODE", "n1"),
    ("echo $ACCOUNT", "web"),
    ("echo $HOST $HOSTS", "127.0.0.1 127.0.0.1"),
    ("grep -c \"^$ADDRESS[[:blank:]]*described$\" /etc/hosts", "1"),
    ("[ $ADDRESS = $ADDRESSES ] && echo same", "same"),
];

/// An init container writes the file from which the next container gets its variables.
fn env_from_file() -> CheckPod {
    let mounts = json!([{"name": "env", "mountPath": "/env"}]);
    let script = "echo \"COLOUR='dark blue'\" > /env/variables";
    let init = json!({"name": "writer", "image": IMAGE, "command": ["sh", "-c", script], "volumeMounts": mounts});
    let source = |key: &str| json!({"volumeName": "env", "path": "variables", "key": key, "optional": true});
    let env = json!([
        {"name": "COLOUR", "valueFrom": {"fileKeyRef": source("COLOUR")}},
        {"name": "SIZE", "valueFrom": {"fileKeyRef": source("SIZE")}},
    ]);
    let spec = json!({"initContainers": [init], "volumes": [{"name": "env", "emptyDir": {}}]});
    let checks = &[("echo $COLOUR", "dark blue"), ("echo ${SIZE-unset}", "unset")];
    CheckPod::new("env-file", &json!({"env": env}), &spec, checks).with_status(vec![
        ("/initContainerStatuses/0/state/terminated/reason", json!("Completed")),
        ("/initContainerStatuses/0/ready", json!(true)),
    ])
}

fn with_limits() -> Value {
    json!({
        "env": resources(),
        "resources": {
            "requests": {"cpu": "250m", "memory": "32Mi"},
            "limits": {"cpu": "500m", "memory": "64Mi", "ephemeral-storage": "1Gi"},
        },
    })
}

/// Returns variables for the container's resources, with various divisors.
fn resources() -> Value {
    let named = [
        ("CPU", "limits.cpu", "0"),
        ("MILLI", "limits.cpu", "1m"),
        ("MEMORY", "limits.memory", "0"),
        ("MEBI", "limits.memory", "1Mi"),
        ("STORAGE", "limits.ephemeral-storage", "1Mi"),
        ("CPU_REQUEST", "requests.cpu", "1m"),
        ("MEMORY_REQUEST", "requests.memory", "1"),
    ];
    let variable = |(name, resource, divisor): (&str, &str, &str)| {
        let source = json!({"containerName": "main", "resource": resource, "divisor": divisor});
        json!({"name": name, "valueFrom": {"resourceFieldRef": source}})
    };
    named.map(variable).to_vec().into()
}

const WITH_LIMITS: &[ShellCheck] = &[
    ("echo $CPU", "1"),
    ("echo $MILLI", "500"),
    ("echo $MEMORY", "67108864"),
    ("echo $MEBI", "64"),
    ("echo $STORAGE", "1024"),
    ("echo $CPU_REQUEST", "250"),
    ("echo $MEMORY_REQUEST", "33554432"),
    ("limit memory.max memory/memory.limit_in_bytes", "67108864"),
    ("limit cpu.max cpu/cpu.cfs_quota_us | cut -d' ' -f1", "50000"),
    ("limit cpu.max cpu/cpu.cfs_period_us | awk '{ print $NF }'", "100000"),
    ("awk '{ print ($1 > 2 && $1 < 1000) }' /proc/self/oom_score_adj", "1"),
    // No swap beyond the memory limit. cgroup v1 counts memory and swap together, and not every kernel accounts for
    // swap.
    ("limit memory.swap.max memory/memory.memsw.limit_in_bytes 2>/dev/null | awk '$1 != 0 && $1 != 67108864'", ""),
    // An OOM kill hits all of the container's processes, if the kernel supports that.
    ("grep -v 1 /sys/fs/cgroup/memory.oom.group 2>/dev/null", ""),
];

/// A container without limits of its own gets those of its pod.
const WITH_POD_LIMITS: &[ShellCheck] = &[
    ("echo $MILLI $MEBI", "500 64"),
    ("echo $CPU_REQUEST $MEMORY_REQUEST", "0 0"),
    ("limit memory.max memory/memory.limit_in_bytes", "67108864"),
    ("limit cpu.max cpu/cpu.cfs_quota_us | cut -d' ' -f1", "50000"),
];

/// If the pod has no limits either, the node's allocatable resources apply.
const WITHOUT_LIMITS: &[ShellCheck] = &[
    ("[ $CPU -ge 1 ] && echo all", "all"),
    ("[ $MEBI -gt 64 ] && echo all", "all"),
    ("[ $STORAGE -gt 0 ] && echo all", "all"),
    ("echo $CPU_REQUEST $MEMORY_REQUEST", "0 0"),
    ("limit cpu.max cpu/cpu.cfs_quota_us | sed 's/ .*//; s/^-1$/max/'", "max"),
    ("limit memory.max memory/memory.limit_in_bytes | awk '{ print ($1 == \"max\" || $1 > 1e15) }'", "1"),
    ("cat /proc/self/oom_score_adj", "1000"),
];
