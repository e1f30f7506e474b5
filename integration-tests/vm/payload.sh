#!/bin/bash
# Builds the second disk of `cargo xtask vm`: payload.sh DIRECTORY PACKAGE REVISION BINARY IMAGE
#
# `payload.raw` in DIRECTORY gets the checks, the README, the PACKAGE under test, the archive of the busybox IMAGE, and
# the BINARY of an earlier REVISION as a package with the units and maintainer scripts of that revision.
set -euo pipefail
directory=$1 package=$2 revision=$3 binary=$4 image=$5
here=$(dirname "$0")
files=$directory/payload earlier=$directory/earlier
export PATH=$PATH:/usr/sbin:/sbin
umask 022

rm -rf "$files" "$earlier" "$directory/payload.raw"
mkdir -p "$files" "$earlier"/{DEBIAN,usr/bin,usr/lib/systemd/system}
cp "$here"/guest/* "$here/../../README.md" "$files"
cp "$package" "$files/xebec_new.deb"
cp "$image" "$files/busybox.tar"

install -m 755 "$binary" "$earlier/usr/bin/xebec"
for unit in xebec-server.service xebec-agent.service; do
    git -C "$here" show "$revision:cli/src/install/files/$unit" | sed 's,/usr/local/bin/,/usr/bin/,' \
        >"$earlier/usr/lib/systemd/system/$unit"
done
for script in postinst postrm prerm; do
    git -C "$here" show "$revision:xtask/src/package/scripts/$script" >"$earlier/DEBIAN/$script"
    chmod 755 "$earlier/DEBIAN/$script"
done
printf '%s\n' 'Package: xebec' 'Version: 0.1.0' 'Architecture: amd64' 'Maintainer: The Xebec project' \
    'Recommends: apparmor, ca-certificates, containerd, nftables, runc' 'Description: An earlier release' >"$earlier/DEBIAN/control"
dpkg-deb --root-owner-group -Znone --build "$earlier" "$files/earlier.deb" >/dev/null

mke2fs -q -t ext4 -O ^has_journal -L payload -d "$files" "$directory/payload.raw" 2G
rm -rf "$files" "$earlier"
