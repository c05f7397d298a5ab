"""The commands that stop services in the swarm, and those of the way back. They are printed, and never run. Pure."""

import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from covey.client.remote_address import RemoteAddress
from covey.client.ssh_tunnel import ssh_to
from covey.model.names import listed

from .exported import SwarmExport, SwarmNode, SwarmService, SwarmVolume
from .history import STOP_CONSTRAINT
from .start_rule import SwarmActivity
from .swarm_placement import allowed_nodes, bound_data, is_local, local_data

_MANAGER_WAIT_S = 300
_REVIVE = (
    "if command -v coveyd; then systemctl disable --now coveyd && coveyd --stop-tasks; fi && "
    "systemctl enable --now docker.socket docker"
)


def over_ssh(address: RemoteAddress, command: Sequence[str], *, shared: bool = True) -> list[str]:
    """Return what runs a command on another host. Its words stay text for the shell over there."""
    return ssh_to(address, shlex.join(command), shared=shared)


class SwarmManager(NamedTuple):
    """A manager of the swarm, whose login may need sudo for Docker."""

    address: str
    uses_sudo: bool = False

    def docker(self, *words: str) -> str:
        """Return the line that runs a command of Docker there."""
        if self.uses_sudo:
            return shlex.join(
                over_ssh(RemoteAddress.parse(self.address), ["sudo", "docker", *words], shared=False)
            )
        return shlex.join(["docker", "-H", self.address or "MANAGER", *words])


def in_swarm(manager: SwarmManager, services: Sequence[SwarmService], *, running: bool) -> Iterator[str]:
    """Yield what stops services in the swarm, or has them run again. Only a constraint stops a global one."""
    for service in (each for each in services if each.is_global):
        flag = "--constraint-rm" if running else "--constraint-add"
        yield manager.docker("service", "update", "--detach", flag, STOP_CONSTRAINT, service.name)
    if numbers := [
        f"{each.name}={each.replicas * running}" for each in services if each.replicas is not None
    ]:
        yield manager.docker("service", "scale", *numbers)


@dataclass(frozen=True, slots=True)
class WayBack:
    """What undoes an import into the cluster at `host`.

    `started` names the cluster's services that have run, and `returning` are those that the swarm is to run again.
    `copies` has the volumes that go back, each with its node in the cluster.
    `data_nodes` are by service, where they are not the nodes of its tasks. The rest is as in `ImportOutcome`.
    """

    host: str
    export: SwarmExport
    swarm: SwarmActivity
    started: Sequence[str] = ()
    returning: Sequence[SwarmService] = ()
    copies: Sequence[tuple[SwarmVolume, str]] = ()
    data_nodes: Mapping[str, Collection[str]] = field(default_factory=dict)
    is_in_place: bool = False
    updated: Collection[str] = ()

    @property
    def _manager(self) -> SwarmManager:
        return SwarmManager(self.export.address, self.swarm.uses_sudo)

    @property
    def _is_silent(self) -> bool:
        return self.swarm.services is None

    def commands(self) -> list[str]:
        """Return the lines. Each runs only if the one before it has succeeded, and each can be repeated."""
        lines = [*self._in_cluster(), *self._revive_hosts(), *self._keep_with_data()]
        lines += in_swarm(
            self._manager, [each for each in self.returning if each not in self._waiting()], running=True
        )
        return [f"{line} &&" for line in lines[:-1]] + lines[-1:]

    def _in_cluster(self) -> Iterator[str]:
        covey, addresses = ["covey", "-H", self.host], {each.name: each.address for each in self.export.nodes}
        if self.started:
            yield shlex.join([*covey, "service", "stop", *self.started])
        for volume, node in self.copies:
            to = (
                []
                if addresses[volume.node].startswith("unix://")
                else ["--to", _login(volume.node, addresses[volume.node])]
            )
            yield shlex.join([*covey, "migrate", "copy-back", "--node", node, *to, volume.name, volume.path])

    def _nodes_of(self, service: SwarmService) -> Collection[str]:
        return self.data_nodes.get(service.name) or service.nodes

    def _needed_nodes(self) -> list[SwarmNode]:
        """List the nodes without which a service could not run as before."""
        if self._is_silent:  # any host may be the manager that is missing
            return [each for each in self.export.nodes if each.data_root and self.returning]
        needed, idle = set[str](), self.swarm.down | self.swarm.drained | self.swarm.removed
        for service in self.returning:
            if local_data(self.export, service) or idle >= {
                each.name for each in allowed_nodes(self.export, service)
            }:
                needed.update(self._nodes_of(service))
        return [each for each in self.export.nodes if each.name in needed]

    def _off_nodes(self) -> list[SwarmNode]:
        return [
            each
            for each in self._needed_nodes()
            if self._is_silent or each.name in self.swarm.down | self.swarm.removed
        ]

    def _revive_hosts(self) -> Iterator[str]:
        for node in self._off_nodes():
            yield _as_root(node, _REVIVE)
        if self._is_silent and self.returning:
            waiting = f"until {self._manager.docker('node', 'ls')}; do sleep 10; done"
            yield shlex.join(["timeout", "--foreground", str(_MANAGER_WAIT_S), "sh", "-c", waiting])
        for node in self._needed_nodes():
            if node.name in self.swarm.drained or (self._is_silent and len(self.export.nodes) > 1):
                yield self._manager.docker("node", "update", "--availability", "active", node.id)

    def _confining(self, service: SwarmService) -> list[str]:
        """Return the constraints that keep a service on the nodes with its data."""
        nodes = self._nodes_of(service)
        own = [each for each in self.export.nodes if each.name in nodes]
        others = [each for each in allowed_nodes(self.export, service) if each.name not in nodes]
        if not (service.replicas and own and others and local_data(self.export, service)):
            return []
        return [_rule(own[0], "==")] if len(own) == 1 else [_rule(each, "!=") for each in others]

    def _keep_with_data(self) -> Iterator[str]:
        for service in self.returning:
            flags = [word for rule in self._confining(service) for word in ("--constraint-add", rule)]
            now = (self.swarm.services or {}).get(service.name, service)
            is_over = now.last_run.was_interrupted or (self._is_silent and service.can_end)
            if is_over and service not in self._waiting():
                flags.append("--force")  # its policy restarts nothing
            if flags:
                yield self._manager.docker("service", "update", "--detach", *flags, service.name)

    def _not_returned(self, service: SwarmService) -> list[str]:
        """Name the data that a service may have written in the cluster, and that no command copies back."""
        if service.name not in self.started:
            return []
        copied, found = {volume.name for volume, _ in self.copies}, list[str]()
        for name in (each.name for each in service.volumes if each.writes and not each.anonymous):
            is_bound = any(each.options for each in self.export.copies(name).values())
            if name not in copied and is_local(self.export, name) and not (is_bound and self.is_in_place):
                found.append(f"volume {name}")
        return found + [path for path, writes in bound_data(service) if writes and not self.is_in_place]

    def _waiting(self) -> list[SwarmService]:
        """List the services that it leaves stopped. One that still runs in the swarm has only had a test run."""
        return [
            each
            for each in self.returning
            if each.name not in self.swarm.running and (self._not_returned(each) or each.name in self.updated)
        ]

    def notes(self) -> Iterator[str]:
        """Say what the commands do besides, and what they leave to people."""
        if self.started or self.returning:
            yield "After a failure, go on with the command that has failed."
        if ending := [each.name for each in self._off_nodes()]:
            yield f"It ends Covey on {listed(ending)}, with all that runs there, so go back with all its stacks at once."
        if removed := [each.name for each in self._needed_nodes() if each.name in self.swarm.removed]:
            yield f"{listed(removed)} was removed from the swarm; join it again while the last command waits."
        if gone := [
            name
            for name in self.started
            if self.swarm.services is not None and name not in self.swarm.services
        ]:
            yield f"The swarm no longer has {', '.join(gone)}; deploy that again afterwards, on the hosts with its data."
        if kept := [each.name for each in self.returning if self._confining(each)]:
            yield f"It adds constraints to {', '.join(kept)}, as the swarm would start tasks anywhere, on empty volumes."
        for service in self.returning:
            names = {each.name for each in service.volumes if not (each.anonymous or each.by_host)}
            if len(names) > len({each.target for each in service.volumes}) and len(service.nodes) > 1:
                yield f"The swarm may give a slot of {service.name} another node than before; check its volumes."
        if self._is_silent and any(map(self._confining, self.returning)):
            yield "A swarm that comes up may move tasks before that; see `docker service ps` before clients return."
        for service in (each for each in self.export.services if each.name in self.swarm.running):
            if kept := self._not_returned(service):
                yield f"{service.name} runs in the swarm, so what it has written here stays here: {', '.join(kept)}."
        for service in self._waiting():
            hosts, paths = listed(sorted(service.nodes)) or "its host", ", ".join(self._not_returned(service))
            needs = [f"{hosts} has the newest files of {paths}"] * bool(paths)
            needs += ["the swarm has the release that it runs here"] * (service.name in self.updated)
            start = " && ".join(in_swarm(self._manager, [service], running=True))
            leaves = f"It leaves {service.name} stopped"
            if self._is_silent:
                leaves = f"Docker starts {service.name} at once, unless it was stopped"
            yield f"{leaves}. First see that {', and that '.join(needs)}; then: {start}"


def _login(node: str, address: str) -> str:
    return address if address.startswith("ssh://") else f"ssh://{node}"


def _rule(node: SwarmNode, operator: str) -> str:
    return f"node.{'id' if node.name == node.id else 'hostname'}{operator}{node.name}"


def _as_root(node: SwarmNode, script: str) -> str:
    if node.address.startswith("unix://"):
        return f"$(test $(id -u) = 0 || echo sudo) {shlex.join(['sh', '-c', script])}"
    address = RemoteAddress.parse(_login(node.name, node.address))
    sudo = "" if address.user == "root" else "$(test $(id -u) = 0 || echo sudo) "
    return shlex.join(ssh_to(address, f'{sudo}sh -c "{script}"', shared=False))
