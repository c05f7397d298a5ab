#!/usr/bin/env bash
# Downloads packages of Debian 13 that only one test needs, with their dependencies, and prints their folder.
. "$(dirname "${BASH_SOURCE[0]}")/cache.sh"
wanted=("$@")

download() {
    new_system "$1/root"
    in_root "$1/root" apt-get -qy --no-install-recommends --download-only install "${wanted[@]}"
    mv "$1"/root/var/cache/apt/archives/*.deb "$1/"
    rm -rf --one-file-system "$1/root"
}

name=debs-$(digest <<<"$*")
cached "$name" download
echo "$cache/$name"
