# Executes a command chrooted into $1, with the directory $2 bind-mounted at the same path. The mounts disappear when
# the command exits.
set -e
root=$1 data=$2
shift 2
mkdir -p "$data" "$root$data"
mount --bind "$root" "$root"
for dir in dev proc sys; do mount --rbind "/$dir" "$root/$dir"; done
mount -t tmpfs tmpfs "$root/run"
mount --bind "$data" "$root$data"
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
exec chroot "$root" "$@"
