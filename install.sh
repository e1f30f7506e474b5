#!/bin/sh
# Installs a release of Xebec from the URL of its files. It starts no service. `sh install.sh --help` lists the options.
# Everything is inside one pair of braces, so a shell that receives only a part of this file runs none of it.
{
set -eu

usage() {
    printf '%s\n' \
        'Usage: sh install.sh [--archive] [--prefix DIR] BASE_URL' \
        '' \
        'Downloads a release of Xebec, verifies its checksum and installs it: the Debian package on a' \
        'machine with apt-get and dpkg, otherwise the binary from the archive.' \
        '' \
        '  BASE_URL      where the files of the release are, so that BASE_URL/SHA256SUMS exists' \
        '  --archive     use the archive even if the package could be installed' \
        '  --prefix DIR  use the archive, and install DIR/bin/xebec (default: /usr/local)'
}

fail() {
    printf 'error: %s\n' "$*" >&2
    exit 1
}

has() {
    command -v "$1" >/dev/null 2>&1
}

parse_arguments() {
    base='' prefix=/usr/local method=archive
    if has apt-get && has dpkg; then method=package; fi
    while [ $# -gt 0 ]; do
        case $1 in
            -h | --help) usage; exit 0 ;;
            --archive) method=archive ;;
            --prefix)
                case ${2-} in /*) ;; *) fail '--prefix needs an absolute path' ;; esac
                method=archive prefix=${2%/}
                shift
                ;;
            http://?* | https://?*)
                [ -z "$base" ] || fail 'give only one BASE_URL'
                base=${1%/}
                ;;
            *) fail "$1 is neither an option nor an http(s) URL; see --help" ;;
        esac
        shift
    done
    [ -n "$base" ] || { usage >&2; fail 'BASE_URL is missing'; }
}

check_machine() {
    [ "$(uname -s)" = Linux ] || fail "Xebec runs on Linux, not on $(uname -s)"
    case $(uname -m) in
        x86_64 | amd64) architecture=amd64 ;;
        aarch64 | arm64) architecture=arm64 ;;
        *) fail "there is no release for the architecture $(uname -m), only for x86-64 and arm64" ;;
    esac
    has curl || has wget || fail 'install curl or wget first'
    has sha256sum || fail 'install sha256sum (coreutils) first'
    if [ "$method" = package ]; then
        [ "$(id -u)" = 0 ] || fail 'installing the package needs root; run this as root, or use --prefix DIR'
    else
        { has tar && has gzip; } || fail 'install tar and gzip first'
    fi
}

clean_up() {
    [ -z "$staged" ] || rm -f "$staged"
    [ -z "$work" ] || rm -rf "$work"
}

# download NAME: saves BASE_URL/NAME as $work/NAME.
download() {
    echo "Downloading $base/$1"
    if has curl; then
        curl --fail --silent --show-error --location --proto-redir "=https,${base%%:*}" \
            --retry 2 --connect-timeout 60 --speed-limit 1 --speed-time 60 --output "$work/$1" "$base/$1"
    elif wget --version >/dev/null 2>&1; then
        wget --no-verbose --tries=3 --timeout=60 -O "$work/$1" "$base/$1"
    else
        # BusyBox's wget, which has no --version. Debian's build of it crashes when it is given a timeout.
        wget -q -O "$work/$1" "$base/$1"
    fi || fail "cannot download $base/$1; check BASE_URL and the network. Nothing was installed"
}

# Sets checksum, file and version from the one line of SHA256SUMS that is for this machine.
select_file() {
    if [ "$method" = package ]; then
        before=xebec_ after=_$architecture.deb
    else
        before=xebec- after=-linux-$architecture.tar.gz
    fi
    # The pattern allows no slash, so a name cannot escape the temporary directory.
    line=$(grep -E "^[0-9a-f]{64}  ${before}[0-9][0-9A-Za-z.~+-]*$after\$" "$work/SHA256SUMS") ||
        fail "$base/SHA256SUMS lists no $method for $architecture (${before}VERSION$after)"
    checksum=${line%%  *} file=${line#*  }
    case $file in *' '*) fail "$base/SHA256SUMS lists more than one $method for $architecture" ;; esac
    version=${file#"$before"}
    version=${version%"$after"}
}

verify() {
    actual=$(sha256sum <"$work/$file")
    actual=${actual%% *}
    [ "$actual" = "$checksum" ] ||
        fail "wrong checksum: $file has $actual, but SHA256SUMS lists $checksum. Nothing was installed"
    echo "Verified the checksum of $file"
}

install_package() {
    # apt reads the file as the user _apt.
    chmod 755 "$work"
    chmod 644 "$work/$file"
    apt-get update || fail "'apt-get update' failed; correct apt's sources, or use --archive. Nothing was installed"
    DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-remove "$work/$file" ||
        fail "apt-get could not install $file; its output above has the reason"
}

install_archive() {
    # A rename within the directory replaces the binary atomically, even while a daemon runs it.
    staged=$(umask 022 && mkdir -p "$prefix/bin" && mktemp "$prefix/bin/.xebec.XXXXXX") ||
        fail "cannot write to $prefix/bin; run this as root, or use --prefix DIR"
    tar -xzOf "$work/$file" "${file%.tar.gz}/xebec" >"$staged" || fail "cannot unpack $file. Nothing was installed"
    chmod 755 "$staged"
    "$staged" --version >/dev/null ||
        fail 'the binary does not run on this machine; it needs glibc 2.31 or newer. Nothing was installed'
    mv -fT "$staged" "$binary" || fail "cannot replace $binary. Nothing was installed"
    staged=''
}

print_next_steps() {
    # Another xebec may come first on the PATH.
    xebec=$binary
    if [ "$(command -v xebec)" = "$binary" ]; then xebec=xebec; fi
    printf '%s\n' '' "Installed Xebec $version as $binary. Next, as root, one of:" \
        "    $xebec install server --cluster-init    # start a new cluster; prints how other machines join" \
        "    $xebec dev                              # try Xebec on this machine alone" \
        'Services that already run keep the old version until: systemctl restart xebec-server (or xebec-agent)'
    [ "$method" = package ] || echo 'To run pods, this machine also needs containerd, runc and nftables.'
}

main() {
    parse_arguments "$@"
    check_machine
    case $base in http:*) echo 'warning: over plain HTTP, the checksum detects damage but not tampering' >&2 ;; esac
    work='' staged=''
    trap clean_up EXIT
    trap 'exit 1' HUP INT TERM
    work=$(mktemp -d)
    download SHA256SUMS
    select_file
    download "$file"
    verify
    if [ "$method" = package ]; then
        binary=/usr/bin/xebec
        install_package
    else
        binary=$prefix/bin/xebec
        install_archive
    fi
    print_next_steps
}

# When this script is piped, standard input is the script itself.
main "$@" </dev/null
}
