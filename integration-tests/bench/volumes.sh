#!/bin/bash
# Compares `xebec volume` with plain restic and rsync: volumes.sh DIRECTORY FILES:KIB...
#
# Needs root, and a cluster on this machine whose --volume-backup-dir is DIRECTORY and whose nodes are w1 and w2.
# Each FILES:KIB is a volume of random data, in which a pod appends to a log and changes one other file ten times a second.
set -euo pipefail
scratch=$(mktemp -d "$1/plain.XXXXXX")
shift
export RESTIC_PASSWORD=benchmark RESTIC_REPOSITORY=$scratch/repository RESTIC_CACHE_DIR=$scratch/cache
trap 'rm -rf "$scratch"' EXIT
x() { "${XEBEC:-xebec}" -n volume-bench "$@"; }
memory() { ps -o rss= -C restic,rsync,"$(basename "${XEBEC:-xebec}")" | awk '{ sum += $1 } END { print int(sum / 1024) }'; }
directory() { x get pv "$(x get pvc "$1" -o 'jsonpath={.spec.volumeName}')" -o 'jsonpath={.spec.local.path}'; }
flushed() { "$@" && sync; }

# Prints the time, the largest growth in memory of all processes together, and the command's output.
measure() {
    local name=$1 before peak=0 now started
    shift
    sync
    before=$(memory) started=$(date +%s%3N)
    "$@" >"$scratch/output" 2>"$scratch/errors" &
    while kill -0 $! 2>/dev/null; do
        now=$(($(memory) - before))
        peak=$((now > peak ? now : peak))
        sleep 0.3
    done
    wait $! || { cat "$scratch/errors" >&2 && return 1; }
    printf '  %-22s %7d ms %5d MiB  %s\n' "$name" $(($(date +%s%3N) - started)) "$peak" "$(tail -n 1 "$scratch/output")"
}

discard() {
    local path
    path=$(directory "$1")
    x delete pvc "$1"
    while [ -e "$path" ]; do x volume purge "$1" 2>&1 || true; sleep 1; done
}

start_writer() {
    x cordon w2
    x create -f - <<END
{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {selector: {matchLabels: {app: db}},
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Ti}}}}],
  template: {metadata: {labels: {app: db}}, spec: {containers: [{name: db, image: "localhost/busybox:1",
    command: [sh, -c, "trap exit TERM; while sleep 0.1; do cut -d' ' -f1 /proc/uptime >>/data/log; date 1<>/data/hot; done"],
    volumeMounts: [{name: data, mountPath: /data}]}]}}}}
END
    x rollout status statefulset/db
    x uncordon w2
}

x create namespace volume-bench >/dev/null
x annotate namespace volume-bench xebec.dev/backup-max-freeze=1h >/dev/null
for shape in "$@"; do
    files=${shape%:*} size=${shape#*:}
    echo "$files files of $size KiB"
    start_writer >/dev/null
    data=$(directory data-db-0)
    for ((left = files; left > 0; left -= 1000)); do
        mkdir "$data/$left"
        head -c $(((left < 1000 ? left : 1000) * size))K /dev/urandom | split -a 3 -b "${size}K" - "$data/$left/"
    done
    mv "$data/$files/aaa" "$data/hot"

    restic init -q >/dev/null
    measure 'restic backup' restic backup -q "$data"
    measure 'restic backup again' restic backup -q "$data"
    measure 'restic restore' flushed restic restore -q latest --target "$scratch/copy"
    rm -rf "$scratch"/{repository,cache,copy}
    measure 'rsync' flushed rsync -aHAXS "$data/" "$scratch/copy"
    rm -rf "$scratch/copy"

    measure 'xebec backup' x volume backup data-db-0
    measure 'xebec backup again' x volume backup data-db-0
    measure 'xebec restore' x volume restore copy --from data-db-0
    { x volume forget data-db-0 --all && discard copy; } >/dev/null
    : >"$data/log"
    measure 'xebec move' x volume move data-db-0 --to w2
    x wait pod/db-0 --for=condition=Ready --timeout=5m >/dev/null
    sleep 1
    awk 'NR > 1 && $1 - last > gap { gap = $1 - last } { last = $1 } END { print "  longest pause of the pod:", gap, "s" }' "$(directory data-db-0)/log"
    { x delete statefulset db && discard data-db-0; } >/dev/null
done
x delete namespace volume-bench >/dev/null
