#!/usr/bin/env bash
# Puts Docker's client, which the tests use, into a folder, unless the machine has one.
#
#   deploy/docker-client.sh FOLDER
#
# The program is unpacked from the distribution's package: docker-cli (Debian 13) or docker.io (Debian 12, Ubuntu).
# The package is not installed: docker.io would start a daemon, and both conflict with Docker's own packages.
set -euo pipefail
client=$(realpath "$1")/docker

is_client() {
    [[ $("$1" --version 2>/dev/null) == "Docker version"* ]] # Podman has a `docker` too
}

for found in $(type -Pa docker); do
    if [[ ! $found -ef $client ]] && is_client "$found"; then
        rm -f "$client" # it would hide the machine's
        exit 0
    fi
done
! is_client "$client" || exit 0

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
download() {
    local apt=(apt-get -qq -o Acquire::Retries=3 -o APT::Sandbox::User=root download)
    "${apt[@]}" docker-cli 2>/dev/null || "${apt[@]}" docker.io
}
printf "unpacking Docker's client into %s\n" "$1"
if ! download && ! { apt-get -qq update && download; }; then
    printf 'docker-client.sh: apt-get could not download docker-cli or docker.io; install a docker client yourself\n' >&2
    exit 1
fi
dpkg-deb --extract ./*.deb .
install -m 755 usr/bin/docker "$client"
