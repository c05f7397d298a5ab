"""The commands that stop services in the swarm, and those of the way back. An import prints them, and runs none. Pure."""

import shlex
from collections.abc import Iterator, Sequence

from covey.client.remote_address import RemoteAddress
from covey.client.ssh_tunnel import ssh_to

from .exported import SwarmService, SwarmVolume

_NOWHERE = "node.id==moved-to-covey"
_SUDO = "$(test $(id -u) = 0 || echo sudo)"
_UNPACK = (
    'mv -T "$1" "$1.before" && mkdir "$1" && '
    'tar --extract --preserve-permissions --numeric-owner --xattrs --xattrs-include="*" --directory "$1"'
)


def over_ssh(address: RemoteAddress, command: Sequence[str]) -> list[str]:
    """Return what runs a command on another host. Its words stay text for the shell over there."""
    return ssh_to(address, shlex.join(command))


def in_swarm(address: str, services: Sequence[SwarmService], *, running: bool) -> Iterator[str]:
    """Yield what stops services in the swarm, or has them run again. Only a constraint stops a global one."""
    docker, numbers = ["docker", "-H", address, "service"], list[str]()
    for service in services:
        mode = service.spec.get("Mode", {})
        if "Replicated" in mode:
            numbers.append(f"{service.name}={mode['Replicated'].get('Replicas', 1) if running else 0}")
        elif "Global" in mode:
            flag = "--constraint-rm" if running else "--constraint-add"
            yield shlex.join([*docker, "update", "--detach", flag, _NOWHERE, service.name])
    if numbers:
        yield shlex.join([*docker, "scale", *numbers])


def copy_back(volume: SwarmVolume, address: str, node: str) -> str:
    """Return what copies a volume from a node of the cluster to its old place. The old files stay beside it."""
    unpack = ["sh", "-c", _UNPACK, "sh", volume.path]
    if address.startswith("ssh://"):
        *ssh, script = over_ssh(RemoteAddress.parse(address), unpack)
        unpack = [*ssh, script if address.startswith("ssh://root@") else f"{_SUDO} {script}"]
    return f"{shlex.join(['covey', 'volume', 'backup', '--node', node, volume.name])} | {shlex.join(unpack)}"
