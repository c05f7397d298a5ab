#!/usr/bin/env bash
# Runs a Nomad agent on a test host: nomad_host.sh NOMAD CONFIGURATION CGROUP TREE..., in a mount namespace of its own.
set -euo pipefail
nomad=$1 configuration=$2 group=$3
shift 3
mount -t tmpfs tmpfs /run # hides this machine's sockets
for tree; do              # Nomad makes cgroups at the root of each tree; so they are below the host's, and go with it
    mount --bind "$tree/$group" "$tree"
done
# No variable of this machine names a proxy, a Consul or a Vault.
exec env -i PATH=/usr/sbin:/usr/bin "$nomad" agent -config "$configuration"
