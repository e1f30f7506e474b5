//! Checks what containers see of the kernel, and their host names and DNS settings.

use super::*;

pub(super) fn check_pods() -> Vec<CheckPod> {
    let image = |name: &str| json!({"image": name});
    let hook = json!({"lifecycle": {"postStart": {"exec": {"command": ["sh", "-c", "echo started > /hook"]}}}});
    vec![
        CheckPod::new("kernel", &json!({}), &json!({}), KERNEL),
        CheckPod::new("busybox-1", &json!({}), &dns_spec(), CUSTOM_DNS),
        CheckPod::new("full", &json!({}), &json!({"subdomain": "crew", "setHostnameAsFQDN": true}), FQDN_HOSTNAME),
        CheckPod::new(
            "other",
            &json!({}),
            &json!({"hostnameOverride": "a.b"}),
            &[("hostname", "a.b"), ("echo $HOSTNAME", "a.b")],
        ),
        CheckPod::new("of-the-node", &json!({}), &json!({"hostNetwork": true}), HOST_NETWORK),
        CheckPod::new("parameters", &json!({}), &json!({"securityContext": {"sysctls": sysctls()}}), SYSCTLS),
        CheckPod::new("terminal", &json!({"tty": true, "stdin": true}), &json!({}), TERMINAL),
        CheckPod::new("placed", &json!({"workingDir": "/srv/deep"}), &json!({}), &[("pwd", "/srv/deep")]),
        CheckPod::new(
            "hooked",
            &hook,
            &json!({}),
            &[("until [ -s /hook ]; do sleep 0.05; done; cat /hook", "started")],
        ),
        CheckPod::new("full-name", &image("docker.io/busybox:test"), &json!({}), &[("echo here", "here")])
            .with_status(vec![("/containerStatuses/0/image", json!("docker.io/library/busybox:test"))]),
        CheckPod::new("old-name", &image("index.docker.io/library/busybox:test"), &json!({}), &[("echo here", "here")]),
    ]
}

const KERNEL: &[ShellCheck] = &[
    ("echo $$", "1"),
    ("cat /proc/1/comm", "sh"),
    ("cat | wc -c", "0"),
    ("hostname", "kernel"),
    ("cat /etc/hostname", "kernel"),
    ("head -n 1 /etc/hosts", "# Kubernetes-managed hosts file."),
    ("grep -c '^127.0.0.1[[:blank:]]*localhost$' /etc/hosts", "1"),
    ("mounted /proc", "proc rw"),
    ("mounted /proc/sys", "proc ro"),
    ("mounted /sys", "sysfs ro"),
    ("grep ' /sys/fs/cgroup' /proc/mounts | grep -c ' cgroup2* rw'", "0"),
    ("mounted /dev/pts", "devpts rw"),
    ("mounted /dev/mqueue", "mqueue rw"),
    ("mounted /dev/shm", "tmpfs rw"),
    ("df -k /dev/shm | awk 'END { print $2 }'", "65536"),
    ("stat -c %a /dev/shm", "1777"),
    (
        "for one in null zero full random urandom tty; do [ -c /dev/$one ] && echo $one; done",
        "null zero full random urandom tty",
    ),
    ("ls -l /dev | grep -c ^b", "0"),
    ("readlink /dev/stdin", "/proc/self/fd/0"),
    ("cat /proc/keys /proc/timer_list 2>/dev/null | wc -c", "0"),
    ("ls /sys/firmware", ""),
    ("cat /proc/sys/net/ipv4/ip_unprivileged_port_start", "0"),
    ("cat /proc/sys/net/ipv4/ping_group_range", "0 2147483647"),
];

fn dns_spec() -> Value {
    json!({
        "subdomain": "busybox-subdomain",
        "hostAliases": [
            {"ip": "127.0.0.1", "hostnames": ["foo.local", "bar.local"]},
            {"ip": "10.1.2.3", "hostnames": ["foo.remote"]},
        ],
        "dnsPolicy": "None",
        "dnsConfig": {
            "nameservers": ["192.0.2.1"],
            "searches": ["ns1.svc.cluster-domain.example", "my.dns.search.suffix"],
            "options": [{"name": "ndots", "value": "2"}, {"name": "edns0"}],
        },
    })
}

const CUSTOM_DNS: &[ShellCheck] = &[
    ("hostname", "busybox-1"),
    ("grep busybox-1 /etc/hosts | cut -f2-", "busybox-1.busybox-subdomain.shop.svc.cluster.local busybox-1"),
    ("tail -n 2 /etc/hosts", "127.0.0.1 foo.local bar.local 10.1.2.3 foo.remote"),
    ("grep nameserver /etc/resolv.conf", "nameserver 192.0.2.1"),
    ("grep search /etc/resolv.conf", "search ns1.svc.cluster-domain.example my.dns.search.suffix"),
    ("grep options /etc/resolv.conf", "options ndots:2 edns0"),
];

const FQDN_HOSTNAME: &[ShellCheck] = &[
    ("hostname", "full.crew.shop.svc.cluster.local"),
    ("grep -c 'crew.shop.svc.cluster.local.full$' /etc/hosts", "1"),
];

const HOST_NETWORK: &[ShellCheck] = &[
    ("head -n 1 /etc/hosts", "# Kubernetes-managed hosts file (host network)."),
    ("cat /etc/hostname", "n1"),
    ("echo $HOSTNAME", "n1"),
];

fn sysctls() -> Value {
    json!([
        {"name": "kernel.shm_rmid_forced", "value": "1"},
        {"name": "net.ipv4.ip_local_port_range", "value": "20000 30000"},
        {"name": "net.ipv4.ip_unprivileged_port_start", "value": "80"},
    ])
}

const SYSCTLS: &[ShellCheck] = &[
    ("cat /proc/sys/kernel/shm_rmid_forced", "1"),
    ("cat /proc/sys/net/ipv4/ip_local_port_range", "20000 30000"),
    ("cat /proc/sys/net/ipv4/ip_unprivileged_port_start", "80"),
];

const TERMINAL: &[ShellCheck] = &[
    ("[ -t 1 ] && echo terminal", "terminal"),
    ("echo $TERM", "xterm"),
    ("[ -c /dev/console ] && echo console", "console"),
];
