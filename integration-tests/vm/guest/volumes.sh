# shellcheck shell=bash
# The checks of volumes that need a kernel with project quotas, and the guide's recovery with installed services.

in_db() { xebec exec db-0 -- "$@"; }
write_mib() { in_db dd if=/dev/zero of=/data/big bs=1M "count=$1"; }

# install_node NAME MKFS...
install_node() {
    local name=$1
    shift
    truncate -s 400M "/srv/$name.img"
    "$@" -q "/srv/$name.img"
    mkdir -p "/srv/$name" /var/lib/xebec/agent
    mount -o loop,prjquota "/srv/$name.img" "/srv/$name"
    ln -s "/srv/$name" /var/lib/xebec/agent/storage
    xebec install agent --node-name "$name"
    xebec image load busybox.tar
}

# The claim has MIB, and is then expanded by 10 MiB.
size_is_enforced() {
    eventually write_mib $(($1 - 2))
    ! write_mib $(($1 + 5)) || fail "the volume took more than $1 MiB"
    xebec patch pvc data-db-0 -p "{\"spec\": {\"resources\": {\"requests\": {\"storage\": \"$(($1 + 10))Mi\"}}}}"
    eventually write_mib $(($1 + 5))
    in_db rm /data/big
    prints '' events SizeNotEnforced
}

size_is_enforced_on_ext4() {
    rm -rf /var/lib/xebec /etc/xebec
    apt-get update
    apt-get install ./xebec_new.deb e2fsprogs quota xfsprogs
    mkdir /srv/backups
    xebec install server --cluster-init --volume-backup-dir /srv/backups
    install_node old mkfs.ext4 -O quota,project
    xebec create -f - <<'END'
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: limited}, provisioner: xebec.dev/local-path,
  volumeBindingMode: WaitForFirstConsumer, allowVolumeExpansion: true, parameters: {enforceSize: "true"}}
END
    xebec create -f - <<'END'
{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {selector: {matchLabels: {app: db}},
  volumeClaimTemplates: [{metadata: {name: data},
    spec: {storageClassName: limited, accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}}],
  template: {metadata: {labels: {app: db}}, spec: {containers: [{name: db, image: busybox, imagePullPolicy: Never,
    command: [sh, -c, "trap exit TERM; while sleep 1; do date >>/data/log; done"], volumeMounts: [{name: data, mountPath: /data}]}]}}}}
END
    size_is_enforced 10
}

new_machine_recovers_from_the_backups() {
    in_db sh -c 'echo kept >/data/note'
    xebec volume backup data-db-0 | grep 'pods frozen'
    xebec snapshot save /srv/cluster.snap
    cp -a /var/lib/xebec/server/pki /srv
    xebec uninstall --yes

    hostname other
    mkdir -p /etc/xebec
    echo 'volume-backup-dir: /srv/backups' >/etc/xebec/server.yaml
    xebec snapshot restore /srv/cluster.snap --pki /srv/pki
    xebec install server
    install_node new mkfs.xfs
    xebec delete node old
    eventually xebec volume restore --lost -A
    eventually prints kept in_db cat /data/note
}

size_is_enforced_on_xfs() {
    size_is_enforced 20
}
