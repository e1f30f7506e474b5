# Sets up a machine and execs systemd as its init process. $1 is the directory for its files, $2 its name, $3 the name
# of its cgroups. Runs in its own mount, PID, UTS and network namespaces; all mounts made here disappear with them.
set -eu
directory=$1 name=$2 cgroup=$3 root=$1/root
read -r pid rest </proc/self/stat # The PID in the host's namespace.

# Writable files are private to the machine. Containers need a real file system, because their overlays cannot be
# mounted on an overlay.
mkdir -p "$root" "$directory/local/bin" "$directory/units/sysinit.target.wants"
mount --bind "$root" "$root"
cd "$root"
mkdir -p dev etc/systemd/system/multi-user.target.wants old opt proc root run sys tmp usr var/lib var/log var/tmp
chmod 1777 tmp var/tmp
ln -s /run var/run
cp --archive /bin /lib* /sbin . # Symbolic links into /usr.
cp --dereference /etc/group /etc/ld.so.cache /etc/nsswitch.conf /etc/os-release /etc/passwd etc
echo "$name" >etc/hostname
echo "$cgroup" | md5sum | cut -c 1-32 >etc/machine-id

# Use only these installed units. Others configure devices and kernel parameters, which are shared with the host.
(cd /usr/lib/systemd/system && cp basic.target multi-user.target network-online.target shutdown.target sysinit.target \
    systemd-journald.service systemd-journald.socket "$directory/units")
ln -s ../systemd-journald.service "$directory/units/sysinit.target.wants"
mount --bind --options ro /usr usr
mount --bind "$directory/local" usr/local
mount --bind "$directory/units" usr/lib/systemd/system

mount -t proc proc proc
for part in fs kernel vm; do mount --bind --options ro "proc/sys/$part" "proc/sys/$part"; done # systemd would change the host's limits.
mount -t sysfs sysfs sys
mount -t tmpfs -o mode=755 tmpfs dev
cp --archive /dev/full /dev/null /dev/random /dev/tty /dev/urandom /dev/zero dev

# In each hierarchy, one cgroup becomes the root that the machine sees.
if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
    hierarchies=/sys/fs/cgroup
    for controller in $(cat /sys/fs/cgroup/cgroup.controllers); do
        echo "+$controller" >/sys/fs/cgroup/cgroup.subtree_control || true
    done
else
    hierarchies=$(find /sys/fs/cgroup -mindepth 1 -maxdepth 1 -type d)
    mount -t tmpfs -o mode=755 tmpfs sys/fs/cgroup
fi
for hierarchy in $hierarchies; do
    mkdir "$hierarchy/$cgroup"
    for file in cpuset.cpus cpuset.mems; do # In cgroup v1, a new cpuset is empty.
        if [ -e "$hierarchy/$file" ]; then cat "$hierarchy/$file" >"$hierarchy/$cgroup/$file"; fi
    done
    echo 0 >"$hierarchy/$cgroup/cgroup.procs"
    mkdir -p "$root$hierarchy"
    mount --bind "$hierarchy/$cgroup" "$root$hierarchy"
done

pivot_root . old
cd /
umount --lazy old
rmdir old
mount --make-rshared / # As systemd does outside containers.
echo "$pid" >pid       # Written last, so that a reader finds the root file system ready.
exec env --ignore-environment container=test PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
    unshare --cgroup /usr/lib/systemd/systemd --unit=multi-user.target
