#!/bin/bash
# Builds the base image of `cargo xtask vm`: image.sh CODENAME MIRROR DIRECTORY
#
# DIRECTORY gets `disk.raw`, a minimal Debian, and `vmlinuz`, its kernel. The package's dependencies are not installed,
# but are available from an apt repository inside the image. At each boot the image mounts its second disk and runs
# `main.sh` from there.
set -euo pipefail
codename=$1 mirror=$2 directory=$3
root=$directory/root
export PATH=$PATH:/usr/sbin:/sbin

# The cloud kernel has NVMe and ext4 built in, so it boots without an initramfs; tiny-initramfs only satisfies its dependency cheaply.
installed=apparmor,ca-certificates,curl,dbus,iproute2,kmod,linux-image-cloud-amd64,procps,systemd-sysv,tiny-initramfs,udev
available='containerd e2fsprogs nftables quota restic rsync runc xfsprogs'

rm -rf "$root"
mkdir -p "$root"
# shellcheck disable=SC2016 # mmdebstrap passes the root directory to its hooks as $1.
mmdebstrap --mode=root --variant=apt --architectures=amd64 --include="$installed" \
    --dpkgopt='path-exclude=/usr/share/locale/*' --dpkgopt='path-exclude=/usr/share/doc/*' \
    --customize-hook='mkdir -p "$1/srv/apt/partial"' \
    --customize-hook="APT_CONFIG=\$MMDEBSTRAP_APT_CONFIG apt-get install --yes --download-only \
        -o Dir::Cache::Archives=\"\$1/srv/apt\" $available" \
    "$codename" "$root" "deb $mirror $codename main"

(cd "$root/srv/apt" && apt-ftparchive packages . >Packages)
rm -f "$root"/etc/apt/sources.list.d/* "$root/etc/dpkg/dpkg.cfg.d/99mmdebstrap"
echo 'deb [trusted=yes] file:/srv/apt ./' >"$root/etc/apt/sources.list"
echo 'APT::Get::Assume-Yes "true";' >"$root/etc/apt/apt.conf.d/90assume-yes"

echo vm >"$root/etc/hostname"
echo '127.0.0.1 localhost vm' >"$root/etc/hosts"
: >"$root/etc/resolv.conf"
echo 'LABEL=payload /mnt ext4 ro,x-systemd.device-timeout=0 0 0' >"$root/etc/fstab"

# The machine has no network card. Its default route leads to a dummy device, which discards everything.
printf '%s\n' '[NetDev]' Name=eth0 Kind=dummy >"$root/etc/systemd/network/eth0.netdev"
printf '%s\n' '[Match]' Name=eth0 '[Network]' Address=192.0.2.10/24 Gateway=192.0.2.1 LinkLocalAddressing=no \
    >"$root/etc/systemd/network/eth0.network"

cat >"$root/etc/systemd/system/checks.service" <<'END'
[Unit]
Description=Checks of cargo xtask vm
RequiresMountsFor=/mnt
Wants=network-online.target
After=network-online.target

[Service]
# With a user, systemd sets HOME as a login does.
User=root
ExecStart=/bin/bash /mnt/main.sh
StandardOutput=tty
TTYPath=/dev/ttyS0

[Install]
WantedBy=multi-user.target
END
chroot "$root" systemctl enable checks.service systemd-networkd.service
# A login prompt would take the console away from the checks, and timers would compete with them for the emulated CPU.
chroot "$root" systemctl mask serial-getty@ttyS0.service getty.target timers.target

cp "$root"/boot/vmlinuz-* "$directory/vmlinuz"
rm -f "$directory/disk.partial"
mke2fs -q -t ext4 -d "$root" "$directory/disk.partial" 8G
rm -rf "$root"
mv "$directory/disk.partial" "$directory/disk.raw"
