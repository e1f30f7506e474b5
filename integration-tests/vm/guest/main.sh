#!/bin/bash
# Runs the checks that `checks.txt` lists for the boot named on the kernel command line. `xtask/src/vm/` reads the lines
# that start with `@@` from the console. Each check depends on the earlier ones, so the first failure ends the run.
cd "$(dirname "$0")" || exit
# shellcheck source=integration-tests/vm/guest/checks.sh
. ./checks.sh
# shellcheck source=integration-tests/vm/guest/volumes.sh
. ./volumes.sh
boot=$(grep -oP 'checks=\K\S+' /proc/cmdline)

diagnostics() {
    local command
    echo '@@ diagnostics'
    for command in 'systemctl --failed' 'xebec get nodes,pods -A -o wide' 'xebec get events -A' 'journalctl -b -n 200'; do
        echo "--- $command"
        timeout 60 sh -c "$command" 2>&1 | cat
    done
}

mapfile -t checks < <(sed -n "s/^$boot //p" checks.txt)
for check in "${checks[@]}"; do
    # Not the condition of an `if`, where bash would ignore `-e`. The pipe keeps commands from using a pager or colours.
    (
        set -eEuo pipefail
        shopt -s inherit_errexit
        trap 'echo "failed at line $LINENO: $BASH_COMMAND" >&2' ERR
        "$check"
    ) </dev/null 2>&1 | cat
    if [ "${PIPESTATUS[0]}" != 0 ]; then
        diagnostics
        echo "@@ failed $check"
        exit 1
    fi
    echo "@@ passed $check"
done
echo '@@ done'
# After the other boots, the driver kills the machine.
if [ "$boot" = install ]; then systemctl reboot; fi
