# shellcheck shell=bash
# The checks of `cargo xtask vm`, one function for each line of `checks.txt`. They run as root in the virtual machine, with `set -e`.

# The limit for each wait, in seconds. An emulated CPU on a busy host is very slow.
TIMEOUT=300
NODE_ADDRESS=192.0.2.10
# Replaces the README's example, which is not in this machine's subnet.
API_ADDRESS=192.0.2.100

fail() {
    echo "$*" >&2
    return 1
}

# prints EXPECTED COMMAND...
prints() {
    local expected=$1 actual
    shift
    actual=$("$@") || return
    [ "$actual" = "$expected" ] || fail "\`$*\` printed '$actual' instead of '$expected'"
}

# Repeats a command until it succeeds. Bash ignores `-e` within it, so the command's final status must reflect any
# failure.
eventually() {
    local deadline=$((SECONDS + TIMEOUT)) output
    until output=$("$@" 2>&1); do
        ((SECONDS < deadline)) || fail "timed out: $*: $output" || return
        sleep 1
    done
}

# Prints the line that contains this text from the README's installation commands for three machines.
readme_line() {
    awk -v RS='```' 'NR % 2 == 0 && /XEBEC_TOKEN=/ { print; exit }' README.md | sed 's/ *#.*//' | grep -F -m 1 -- "$1" ||
        fail "the README's installation commands lack '$1'"
}

readme() {
    local line
    line=$(readme_line "$1" | sed -E "s/--api-address [^ ]+/--api-address $API_ADDRESS/")
    echo "\$ $line"
    bash -ec "$line"
}

field() { xebec get "$1" -o "jsonpath={$2}"; }
web() { xebec get pods -l app=web -o "jsonpath={.items[*]$1}"; }
in_web() { xebec exec deployment/web -- "$@"; }
node_condition() { field node/vm ".status.conditions[?(@.type==\"$1\")].status"; }
from_service() { xebec exec client -- timeout 20 wget -qO- "http://web/${1-}"; }
from_ingress() { curl -fsS --max-time 20 -H 'Host: web.example' "http://$NODE_ADDRESS/${1-}"; }
containers() { xebec get pods -o 'jsonpath={.items[*].status.containerStatuses[*].containerID}'; }
events() { xebec get events -A --field-selector "reason=$1" -o 'jsonpath={.items[*].message}'; }
has_event() { [ -n "$(events "$1")" ]; }

workloads_respond() {
    eventually prints hello from_ingress
    eventually prints hello from_service
}

# Lists Xebec's processes, services, mounts, devices, rules, cgroups and profiles.
leftovers() {
    pgrep -a 'xebec|shim' || true
    pgrep -ax 'httpd|nft' || true
    pgrep -af '[/]var/lib/xebec' || true
    {
        systemctl list-units --state=active,activating,failed --plain --no-legend
        cat /proc/mounts /sys/kernel/security/apparmor/profiles
        ip -oneline link
        ip route show table all
        nft list ruleset
        ls /sys/fs/cgroup
    } | grep -E 'xebec|10\.4[23]\.' || true
}

machine_has_systemd_cgroup_v2_and_apparmor() {
    echo "Debian $(cat /etc/debian_version), Linux $(uname -r)"
    prints systemd cat /proc/1/comm
    prints cgroup2fs stat -f -c %T /sys/fs/cgroup
    prints Y cat /sys/module/apparmor/parameters/enabled
}

package_installs_its_dependencies() {
    prints '' sh -c 'command -v containerd || command -v runc || command -v nft || true'
    readme 'apt-get install ./xebec_'
    containerd --version
    runc --version
    nft --version
}

readme_installs_a_master() {
    readme 'xebec install server --cluster-init'
    systemctl is-active xebec-server
}

readme_installs_a_worker() {
    readme 'xebec install agent'
    readme 'xebec cluster status'
    eventually prints True node_condition Ready
    xebec check
}

readme_runs_a_pod() {
    local line output
    xebec image load busybox.tar
    line=$(readme_line 'xebec run try')
    # `script` provides the terminal. Input sent before the shell is attached may be lost, so it is sent repeatedly.
    output=$(timeout "$TIMEOUT" script -qec "$line" /dev/null < <(while echo "echo answer=\$((6 * 7)); exit"; do sleep 2; done 2>/dev/null))
    grep answer=42 <<<"$output" || fail "the shell did not respond: $output"
    eventually prints '' xebec get pods -o name
}

workloads_become_ready() {
    xebec apply -f workloads.yaml
    xebec wait --for=condition=Available deployment/web --timeout="${TIMEOUT}s"
    xebec wait --for=condition=Ready pod/client --timeout="${TIMEOUT}s"
}

limits_are_in_the_cgroups() {
    local pod container cgroup
    pod=/sys/fs/cgroup/xebec/pod$(web .metadata.uid)
    container=/sys/fs/cgroup$(cut -d: -f3 "/proc/$(pgrep -ox httpd)/cgroup")
    prints "$pod" dirname "$container"
    for cgroup in "$pod" "$container"; do
        prints $((64 << 20)) cat "$cgroup/memory.max"
        prints 0 cat "$cgroup/memory.swap.max"
    done
    prints '50000 100000' cat "$container/cpu.max"
    grep -x '[0-9]*' /sys/fs/cgroup/xebec/memory.max
    grep -x '[0-9]*' /sys/fs/cgroup/xebec/pids.max
    prints $((64 << 20)) in_web cat /sys/fs/cgroup/memory.max
    eventually xebec top pod client
}

memory_limit_kills_a_container() {
    xebec create -f - <<'END'
apiVersion: v1
kind: Pod
metadata: {name: hungry}
spec:
  restartPolicy: Never
  containers:
  - {name: hungry, image: busybox, command: [dd, if=/dev/zero, of=/dev/null, bs=100M, count=1], resources: {limits: {memory: 32Mi}}}
END
    eventually prints Failed field pod/hungry .status.phase
    prints OOMKilled field pod/hungry '.status.containerStatuses[0].state.terminated.reason'
    xebec delete pod hungry
}

apparmor_confines_containers() {
    prints 'xebec-default (enforce)' cat "/proc/$(pgrep -ox httpd)/attr/current"
    prints 'xebec-default (enforce)' in_web cat /proc/self/attr/current
}

service_is_reachable_by_name() {
    eventually prints hello from_service
    prints hello curl -fsS --max-time 20 "http://$(field service/web .spec.clusterIP)/"
}

ingress_routes_requests() {
    eventually prints hello from_ingress
}

volume_is_a_directory_of_the_node() {
    prints Bound field pvc/data .status.phase
    in_web sh -c 'echo kept >/data/file'
    prints kept cat /var/lib/xebec/agent/storage/*/file
}

daemon_reload_keeps_pods_and_limits() {
    local before
    before=$(containers)
    systemctl daemon-reload
    systemctl daemon-reexec
    limits_are_in_the_cgroups
    # The shims are in the cgroup of the agent's service.
    systemctl restart xebec-agent
    workloads_respond
    limits_are_in_the_cgroups
    prints "$before" containers
}

# The firewall stays enabled for all later checks.
firewall_reload_keeps_services() {
    cat >/etc/nftables.conf <<'END'
flush ruleset
table inet filter {
    chain input {
        type filter hook input priority filter; policy drop;
        ct state established,related accept
        iif lo accept
        tcp dport { 80, 443, 6443 } accept
    }
    chain forward {
        type filter hook forward priority filter; policy drop;
    }
}
END
    systemctl enable --now nftables
    workloads_respond
    systemctl reload nftables
    workloads_respond
    eventually has_event NetworkRepaired
    eventually nft list table ip xebec
}

wireguard_can_be_enabled() {
    xebec install server --network-encryption wireguard
    eventually prints True node_condition NetworkEncrypted
    ip -oneline link show type wireguard | grep xebec-wg
    workloads_respond
}

# The agent repairs cgroups and mounts within seconds, which would hide a conflict between systemd and Xebec from the
# checks above.
nothing_needed_repair_or_crashed() {
    local reason
    for reason in CgroupRestored FailedCgroupRestore MountRestored FailedMountRestore NetworkRepairFailed; do
        prints '' events "$reason"
    done
    prints '' systemctl --failed --plain --no-legend
    prints '' sh -c 'journalctl -b | grep -E "apparmor=\"DENIED\"|panicked|xebec-.*Failed with result" || true'
}

pods_run_again_after_a_reboot() {
    workloads_respond
    prints kept from_service file
    limits_are_in_the_cgroups
    apparmor_confines_containers
    eventually has_event Rebooted
    eventually prints True node_condition NetworkEncrypted
    nothing_needed_repair_or_crashed
}

shutdown_gave_pods_their_grace_period() {
    prints graceful from_service stopped
    prints NodeShutdown web '.status.containerStatuses[0].lastState.terminated.reason'
    prints 0 web '.status.containerStatuses[0].lastState.terminated.exitCode'
}

# The power is cut as soon as this returns. Only the one file is synced explicitly.
writes_are_acknowledged() {
    local number
    in_web sh -c 'echo synced | dd of=/data/synced conv=fsync'
    for number in $(seq 20); do
        printf '%s\n' --- "{apiVersion: v1, kind: ConfigMap, metadata: {name: c$number, labels: {acknowledged: 'yes'}}}"
    done | xebec create -f -
}

acknowledged_objects_survive_a_power_cut() {
    eventually xebec get namespace default
    prints 20 sh -c 'xebec get configmaps -l acknowledged -o name | wc -l'
}

pods_run_again_after_a_power_cut() {
    workloads_respond
    eventually prints NodeRebooted web '.status.containerStatuses[0].lastState.terminated.reason'
    nothing_needed_repair_or_crashed
}

synced_volume_data_survives_a_power_cut() {
    prints synced from_service synced
}

# The first name is that of unattended-upgrades' drop-in. The second overrides the agent's.
shutdown_is_inhibited_beside_other_drop_ins() {
    local name
    mkdir -p /usr/lib/systemd/logind.conf.d
    echo 'shutdown-grace-period: 60s' >>/etc/xebec/agent.yaml
    for name in unattended-upgrades-logind-maxdelay:72 zzz:30; do
        systemctl stop xebec-agent
        printf '[Login]\nInhibitDelayMaxSec=30\n' >"/usr/lib/systemd/logind.conf.d/${name%:*}.conf"
        systemctl restart systemd-logind
        systemctl start xebec-agent
        eventually sh -c 'systemd-inhibit --list | grep xebec'
        prints "t ${name#*:}000000" busctl get-property org.freedesktop.login1 /org/freedesktop/login1 \
            org.freedesktop.login1.Manager InhibitDelayMaxUSec
    done
}

uninstall_leaves_nothing() {
    [ -n "$(leftovers)" ]
    xebec uninstall --yes
    prints '' leftovers
    # The package is still installed, and the client's cache belongs to the user.
    prints '' find /etc /run /var/lib /var/log ~ \( -path /var/lib/dpkg -o -path ~/.kube/cache \) -prune -o \
        \( -name '*xebec*' -o -lname '*xebec*' \) -print
    apt-get purge xebec
}

earlier_release_runs_the_workloads() {
    apt-get install ./earlier.deb
    xebec install server --cluster-init
    xebec install agent
    xebec image load busybox.tar
    workloads_become_ready
    workloads_respond
}

upgrade_keeps_pods_running() {
    local before service
    before=$(containers)
    readme 'apt-get install ./xebec_'
    prints "$(dpkg-deb --field xebec_new.deb Version)" dpkg-query --show --showformat "\${Version}" xebec
    for service in xebec-server xebec-agent; do
        systemctl restart "$service"
        prints /usr/bin/xebec readlink "/proc/$(systemctl show --value -p MainPID "$service")/exe"
    done
    eventually prints True node_condition Ready
    workloads_respond
    limits_are_in_the_cgroups
    prints "$before" containers
}

upgraded_node_starts_new_pods() {
    xebec delete pods -l app=web
    workloads_respond
    prints graceful from_service stopped
    limits_are_in_the_cgroups
    apparmor_confines_containers
}

removing_the_package_stops_everything() {
    apt-get remove xebec
    prints '' leftovers
    prints hello cat /var/lib/xebec/agent/storage/*/index.html
    sync
}
