#!/usr/bin/env bash
# Makes a package index (PEP 503) with pip and the locked wheels for Debian 13, unless it is cached, and prints its folder.
. "$(dirname "${BASH_SOURCE[0]}")/cache.sh"

make_index() {
    local root=$1/root wheel project
    local download=(env -u PIP_FIND_LINKS PIP_CERT=/etc/ssl/certs/ca-certificates.crt
        /srv/tools/bin/pip -q download --no-deps --only-binary :all: -d /srv/wheels)
    copy_builder "$root"
    cp "$checkout/requirements-host.lock" "$root/srv/"
    in_root "$root" python3 -m venv /srv/tools
    in_root "$root" "${download[@]}" --require-hashes -r /srv/requirements-host.lock
    in_root "$root" "${download[@]}" pip # for pipx
    for wheel in "$root"/srv/wheels/*; do
        project=$(sed 's/-.*//; s/[._]/-/g' <<<"${wheel##*/}")
        install -D -m 644 -t "$1/${project,,}" "$wheel"
    done
    rm -rf --one-file-system "$root"
}

. "$here/builder.sh"
name=wheels-$(cat "$here/wheels.sh" "$checkout/requirements-host.lock" | digest)
cached "$name" make_index
echo "$cache/$name"
