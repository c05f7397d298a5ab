#!/usr/bin/env bash
# A Debian for arm64, with all that Covey's package depends on. QEMU emulates its programs on this machine's kernel.
# For test_arm64.py; it needs root. SYSTEM is debian12 or debian13.
#
#   arm64.sh build SYSTEM              make its files, unless they are there; they stay until `make clean`
#   arm64.sh run SYSTEM FOLDER CMD     run a line of shell in its copy FOLDER/root, with no network. FOLDER is its /mnt
set -euo pipefail
umask 022
checkout=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")
declare -A releases=([debian12]=bookworm [debian13]=trixie)
system=${2:-}
root=$checkout/build/vm/arm64-$system

fail() { printf 'arm64.sh: %s\n' "$*" >&2; exit 1; }

download() { # PACKAGE... With this machine's apt, but none of its state.
    local mirror
    mirror=$("$checkout/deploy/deb/mirror.sh")
    [[ $mirror ]] || fail "apt has no list of a Debian mirror; first: apt-get update"
    mkdir -p "$root"/{etc/apt/{apt.conf,preferences}.d,var/{cache/apt,lib/{apt,dpkg/{info,updates}}}}
    touch "$root/var/lib/dpkg/status"
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror ${releases[$system]} main" \
        >"$root/etc/apt/sources.list"
    printf '%s "%s";\n' Dir "$root" APT::Architecture arm64 APT::Architectures arm64 APT::Sandbox::User root \
        Acquire::Languages none >"$root/apt.conf"
    APT_CONFIG=$root/apt.conf apt-get -qq update --error-on=any
    APT_CONFIG=$root/apt.conf apt-get -qq install --download-only --no-install-recommends '?essential' "$@"
}

unpack() { # Debian's packages count as installed, but their scripts do not run: emulated, those take many minutes.
    local name file
    for name in bin sbin lib; do
        mkdir -p "$root/usr/$name" && ln -s "usr/$name" "$root/$name"
    done
    for file in "$root"/var/cache/apt/archives/*.deb; do
        name=${file##*/}
        dpkg-deb --fsys-tarfile "$file" | tar -C "$root" --keep-directory-symlink -xv |
            sed 's|^\./$|./.|; s|^\.||; s|/$||' >"$root/var/lib/dpkg/info/${name%%_*}.list"
        dpkg-deb --field "$file"
        printf 'Status: install ok installed\n\n'
    done >"$root/var/lib/dpkg/status"
    for name in passwd group; do
        cp "$root/usr/share/base-passwd/$name.master" "$root/etc/$name"
    done
    mkdir -p "$root/mnt"
    rm -r "$root"/{apt.conf,etc/apt/sources.list,var/cache/apt/*,var/lib/apt/lists/*}
}

build() {
    local packages # of alternatives, such as runc and crun, the first
    read -ra packages < <("$checkout/deploy/install.sh" --control | sed -n '/^Depends: /{s///; s/ | [^,]*//g; s/,//g; p}')
    dpkg -s qemu-user-static >/dev/null 2>&1 || apt-get install -qy --no-install-recommends qemu-user-static
    [[ $(cat "$root/complete" 2>/dev/null) != "${packages[*]}" ]] || return 0
    rm -rf --one-file-system "$root"
    download apt python3 "${packages[@]}"
    unpack
    echo "${packages[*]}" >"$root/complete"
}

enter() { # FOLDER CMD. In the new namespaces.
    local name formats=/proc/sys/fs/binfmt_misc
    # Since Linux 6.7 a user namespace has formats of its own. Older kernels use what qemu-user-static has registered.
    if mount -t binfmt_misc none $formats 2>/dev/null; then
        cat /usr/lib/binfmt.d/qemu-aarch64.conf >$formats/register
    fi
    cd "$1"
    mount -t proc none root/proc
    mount --bind . root/mnt
    for name in null zero random urandom; do
        touch "root/dev/$name" && mount --bind "/dev/$name" "root/dev/$name"
    done
    ip link set lo up
    # The processor is that of a Raspberry Pi 4, so code for later ones fails.
    env -i PATH=/usr/sbin:/usr/bin HOME=/root LC_ALL=C.UTF-8 QEMU_CPU=cortex-a72 chroot root bash -ec "$2"
}

run() { # Mounts and processes are in namespaces, and end with the command, however that ends.
    [[ -e $root/complete ]] || fail "there is no $system; first: arm64.sh build $system"
    [[ -e $1/root ]] || cp -a "$root" "$1/root"
    exec unshare --map-root-user --net --pid --fork --kill-child --mount-proc \
        bash -euc "$(declare -f enter); enter \"\$@\"" - "$@"
}

case "${1:-} $system $#" in
    build\ debian1[23]\ 2 | run\ debian1[23]\ 4) "$1" "${@:3}" ;;
    *) sed -n '2,6s/^# \{0,1\}//p' "$0"; exit 2 ;;
esac
