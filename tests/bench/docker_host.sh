#!/usr/bin/env bash
# Runs a Docker daemon as if it were alone on its host: docker_host.sh FOLDER CGROUP, in a mount namespace of its own.
set -euo pipefail
folder=$1 group=$2
mount -t tmpfs tmpfs /run # is empty again after a power loss
mkdir /run/cgroup
mount --rbind /sys/fs/cgroup /run/cgroup
umount --lazy /sys
mount -t sysfs sysfs /sys # shows this network namespace's interfaces
mount --rbind /run/cgroup /sys/fs/cgroup
mkdir -p "$folder/tmp"
unset DOCKER_HOST HTTP_PROXY HTTPS_PROXY http_proxy https_proxy
TMPDIR=$folder/tmp exec dockerd --host "unix://$folder/docker.sock" --data-root "$folder/data" \
    --storage-driver overlay2 --exec-opt native.cgroupdriver=cgroupfs \
    --cgroup-parent "/$group/containers"
