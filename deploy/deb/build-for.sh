#!/usr/bin/env bash
# Builds the Debian package of this checkout for a release of Debian, whichever this machine runs. For `make deb FOR=...`.
# It prints the path of the package.
#
#   deploy/deb/build-for.sh debian12|debian13 [FOLDER]    where the package goes [dist]
#
# For another release than its own, this needs root: it runs build.sh in a small system of that release, which
# debootstrap makes once, in build/. That system has this machine's architecture, whichever ARCH the package is for.
set -euo pipefail
umask 022
checkout=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")
system=${1:-} output=$(realpath -m "${2:-$checkout/dist}")
root=$checkout/build/$system
declare -A releases=([debian12]=bookworm [debian13]=trixie)
cd "$checkout"
. deploy/deb/origin.sh

fail() { printf 'build-for.sh: %s\n' "$*" >&2; exit 1; }
# Mounts and processes are in namespaces, and end with the command, however that ends.
in_root() { unshare --mount --pid --fork --kill-child --mount-proc="$root/proc" chroot "$root" "$@"; }

make_system() {
    local mirror
    mirror=$(deploy/deb/mirror.sh)
    rm -rf --one-file-system "$root"
    unshare --mount debootstrap --variant=minbase --include=python3-venv,ca-certificates "${releases[$system]}" "$root" \
        ${mirror:+"$mirror"}
    rm -rf "$root/var/cache/apt/archives"
    touch "$root/complete"
}

copy_checkout() {
    rm -rf "$root/srv/covey" "$root/srv/dist"
    mkdir -p "$root/srv/covey"
    if [[ -e .git ]]; then
        git ls-files -z --cached --others --exclude-standard | tar --null -T - --ignore-failed-read -c
        mkdir "$root/srv/covey/.git" && git rev-parse HEAD >"$root/srv/covey/.git/HEAD" # for covey/version.py
    else
        tar -c --exclude=./{build,dist,.venv} .
    fi | tar -C "$root/srv/covey" --no-same-owner -x
}

[[ $system && ${releases[$system]:-} ]] || fail "cannot build for '$system'; choose debian12 or debian13, or run \`make deb\` on that system"
[[ $system != "$(this_system)" ]] || exec deploy/deb/build.sh "$output"
[[ -z ${ARCH:-} ]] || ARCH=$(target_architecture) # refuses a wrong one before the minutes of debootstrap
((EUID == 0)) || fail "a build for another release needs root: sudo make deb FOR=$system${ARCH:+ ARCH=$ARCH}"
command -v debootstrap >/dev/null || fail "there is no debootstrap; first: apt-get install debootstrap"
mkdir -p build "$output"
exec {lock}>"$root.lock"
flock --wait 3600 "$lock" || fail "another build for $system still runs"
[[ -e $root/complete ]] || make_system >&2
for file in /etc/{resolv.conf,hosts,ssl/certs/ca-certificates.crt}; do # pip reaches and trusts what this machine does
    cp -L --remove-destination "$file" "$root$file"
done
copy_checkout
built=$(in_root env -u PIP_FIND_LINKS -u TMPDIR LC_ALL=C.UTF-8 PIP_CERT=/etc/ssl/certs/ca-certificates.crt \
    COVEY_DEB_TIME="$(source_time)" COVEY_DEB_MAINTAINER="$(maintainer)" /srv/covey/deploy/deb/build.sh /srv/dist)
publish "$root$built" "$output"
