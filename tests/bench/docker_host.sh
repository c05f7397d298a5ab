#!/usr/bin/env bash
# Runs a Docker daemon as if it were alone on its host: docker_host.sh FOLDER CGROUP PACKAGES, in its own mount namespace.
set -euo pipefail
folder=$1 group=$2 packages=$3
mount -t tmpfs tmpfs /run # is empty again after a power loss
mkdir /run/cgroup
mount --rbind /sys/fs/cgroup /run/cgroup
umount --lazy /sys
mount -t sysfs sysfs /sys # shows this network namespace's interfaces
mount --rbind /run/cgroup /sys/fs/cgroup
mkdir -p "$folder/tmp"
unset DOCKER_HOST HTTP_PROXY HTTPS_PROXY http_proxy https_proxy
export DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1 # else each task asks a registry for it first
export PATH=/usr/sbin:/usr/bin
mount -t overlay overlay -o "lowerdir=$packages/usr:/usr" /usr # as if they were installed, also their libraries
TMPDIR=$folder/tmp exec dockerd --host "unix://$folder/docker.sock" --data-root "$folder/data" \
    --storage-driver overlay2 --exec-opt native.cgroupdriver=cgroupfs \
    --cgroup-parent "/$group/containers"
