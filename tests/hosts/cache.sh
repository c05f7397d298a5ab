# What the scripts of this folder share: the cache of systems and packages. Its entries never change once they are made.
set -euo pipefail
shopt -s inherit_errexit
umask 022
export LC_ALL=C.UTF-8
here=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
checkout=${here%/tests/hosts}
cache=$(realpath -m "${COVEY_HOSTS_CACHE:-$checkout/build/hosts/cache}")

fail() { printf '%s: %s\n' "${0##*/}" "$*" >&2; exit 1; }
digest() { sha256sum | head -c 12; }

cgroups=$(awk '$3 == "cgroup2" { print $2; exit }' /proc/mounts)
builds=$cgroups/$(digest <<<"$checkout")-hosts-builds # where `make clean` finds those of a killed run

cached() ( # NAME FUNCTION. The function fills a folder, which gets its name only when it is complete.
    ((EUID == 0)) && [[ $cgroups ]] || fail "test hosts need root, and a mounted cgroup2 file system"
    entry=$cache/$1
    [[ ! -d $entry ]] || exit 0
    mkdir -p "$builds"
    echo 0 >"$builds/cgroup.procs"
    mkdir -p -m 700 "$cache"
    exec {lock}>"$entry.lock"
    flock --wait 1800 "$lock" || fail "another build of $entry still runs"
    [[ ! -d $entry ]] || exit 0
    rm -rf --one-file-system "$entry.partial"
    mkdir "$entry.partial"
    "$2" "$entry.partial" >&2 </dev/null
    mv -T "$entry.partial" "$entry"
)

in_root() { # FOLDER CMD... Mounts and processes are in namespaces, and end with the command, however that ends.
    env -u TMPDIR DEBIAN_FRONTEND=noninteractive unshare --mount --uts --pid --fork --kill-child \
        chroot "$1" sh -c 'mount -t proc -o ro proc /proc && exec "$@"' sh "${@:2}"
}

bootstrap() {
    local mirror
    command -v debootstrap >/dev/null || fail "there is no debootstrap; first: make setup"
    mirror=$("$checkout/deploy/deb/mirror.sh")
    unshare --mount --pid --fork --kill-child debootstrap --variant=minbase trixie "$1" ${mirror:+"$mirror"}
}

new_system() { # FOLDER PACKAGE... A minimal Debian 13 with these packages, which reaches this machine's mirror.
    cached minimal bootstrap
    cp -a "$cache/minimal/." "$1"
    cp -L --remove-destination /etc/{resolv.conf,hosts} "$1/etc/"
    echo force-unsafe-io >"$1/etc/dpkg/dpkg.cfg.d/fast"
    printf 'Acquire::Retries "3";\nAcquire::Languages "none";\n' >"$1/etc/apt/apt.conf.d/downloads"
    printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$1/usr/sbin/policy-rc.d"
    in_root "$1" apt-get -q --error-on=any update
    in_root "$1" apt-get -qy --no-install-recommends install "${@:2}"
    rm "$1/usr/sbin/policy-rc.d"
}
