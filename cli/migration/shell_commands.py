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
# Ends Covey on a host, if it is installed there, and starts Docker.
_BACK_TO_DOCKER = (
    "if command -v coveyd; then systemctl disable --now coveyd && coveyd --stop-tasks; fi && "
    "systemctl enable --now docker.socket docker"
)


def over_ssh(address: RemoteAddress, command: Sequence[str], *, shared: bool = True) -> list[str]:
    """Return the arguments that run a command on another host. Its words are quoted for the remote shell."""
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


def stop_or_start_commands(
    manager: SwarmManager, services: Sequence[SwarmService], *, running: bool
) -> Iterator[str]:
    """Yield the commands that stop services in the swarm, or with `running` start them again.

    A replicated service is scaled. A global service cannot be, so it gets or loses `STOP_CONSTRAINT`.
    """
    for service in (each for each in services if each.is_global):
        flag = "--constraint-rm" if running else "--constraint-add"
        yield manager.docker("service", "update", "--detach", flag, STOP_CONSTRAINT, service.name)
    if numbers := [
        f"{each.name}={each.replicas if running else 0}" for each in services if each.replicas is not None
    ]:
        yield manager.docker("service", "scale", *numbers)


@dataclass(frozen=True, slots=True)
class WayBack:
    """The commands that undo an import into the cluster at `host`, and notes on them.

    * `started`: the names of the services that have started in the cluster.
    * `returning`: the services that the swarm is to run again.
    * `copies`: the swarm's volumes to copy back, each with the cluster's node that has the data.
    * `data_nodes`: by service, the swarm's nodes from which its volumes were taken. If there are none, the nodes of its
      tasks count.

    The other fields are as in `ImportOutcome`.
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
    def _no_manager(self) -> bool:
        """Whether no manager of the swarm has answered, so that the state of its nodes and services is unknown."""
        return self.swarm.services is None

    def commands(self) -> list[str]:
        """Return the lines. Each runs only if the one before it has succeeded, and each can be repeated."""
        lines = [*self._in_cluster(), *self._restart_hosts(), *self._keep_with_data()]
        lines += stop_or_start_commands(
            self._manager, [each for each in self.returning if each not in self._left_stopped()], running=True
        )
        return [f"{line} &&" for line in lines[:-1]] + lines[-1:]

    def _in_cluster(self) -> Iterator[str]:
        """Yield the commands that stop the services in the cluster, and copy their volumes back."""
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
        """List the swarm's nodes without which a returning service could not run as before.

        A service needs its former nodes if its data is there, or if no node that it is allowed on takes tasks now.
        """
        if self._no_manager:  # any host may be the manager that is missing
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
            if self._no_manager or each.name in self.swarm.down | self.swarm.removed
        ]

    def _restart_hosts(self) -> Iterator[str]:
        """Yield the commands that start Docker on the needed hosts, wait for a manager, and end the drains."""
        for node in self._off_nodes():
            yield _as_root(node, _BACK_TO_DOCKER)
        if self._no_manager and self.returning:
            waiting = f"until {self._manager.docker('node', 'ls')}; do sleep 10; done"
            yield shlex.join(["timeout", "--foreground", str(_MANAGER_WAIT_S), "sh", "-c", waiting])
        for node in self._needed_nodes():
            if node.name in self.swarm.drained or (self._no_manager and len(self.export.nodes) > 1):
                yield self._manager.docker("node", "update", "--availability", "active", node.id)

    def _data_constraints(self, service: SwarmService) -> list[str]:
        """Return the constraints that keep a service on the nodes with its data."""
        nodes = self._nodes_of(service)
        own = [each for each in self.export.nodes if each.name in nodes]
        others = [each for each in allowed_nodes(self.export, service) if each.name not in nodes]
        if not (service.replicas and own and others and local_data(self.export, service)):
            return []
        return [_rule(own[0], "==")] if len(own) == 1 else [_rule(each, "!=") for each in others]

    def _keep_with_data(self) -> Iterator[str]:
        """Yield the updates that tie services to the nodes with their data, and force new tasks where needed."""
        for service in self.returning:
            flags = [word for rule in self._data_constraints(service) for word in ("--constraint-add", rule)]
            now = (self.swarm.services or {}).get(service.name, service)
            is_over = now.last_run.was_interrupted or (self._no_manager and service.can_end)
            if is_over and service not in self._left_stopped():
                flags.append("--force")  # its restart policy would not replace the ended tasks
            if flags:
                yield self._manager.docker("service", "update", "--detach", *flags, service.name)

    def _not_returned(self, service: SwarmService) -> list[str]:
        """Name the data that a service may have written in the cluster, and that no command copies back."""
        if service.name not in self.started:
            return []
        copied, found = {volume.name for volume, _ in self.copies}, list[str]()
        for name in (each.name for each in service.volumes if each.writes and not each.anonymous):
            is_bound = any(each.options for each in self.export.copies(name).values())
            # A volume that binds a folder needs no copy if swarm and cluster are the same host.
            if name not in copied and is_local(self.export, name) and not (is_bound and self.is_in_place):
                found.append(f"volume {name}")
        return found + [path for path, writes in bound_data(service) if writes and not self.is_in_place]

    def _left_stopped(self) -> list[SwarmService]:
        """List the returning services that stay stopped, as the swarm would start them without their data or release.

        A service that still runs in the swarm is not listed: it has only had a test run in the cluster.
        """
        return [
            each
            for each in self.returning
            if each.name not in self.swarm.running
            and (self._not_returned(each) or self._of_slots(each) or each.name in self.updated)
        ]

    def _of_slots(self, service: SwarmService) -> list[str]:
        """Name the volumes of a service's slots, if those are on several nodes. The swarm may give a slot any node."""
        own = [each for each in service.volumes if not (each.anonymous or each.by_host)]
        names = sorted({each.name for each in own if is_local(self.export, each.name)})
        is_by_slot = len({each.name for each in own}) > len({each.target for each in own})
        return names if is_by_slot and len(service.nodes) > 1 else []

    def notes(self) -> Iterator[str]:
        """Say what the commands do besides, and what they leave to people."""
        if self.started or self.returning:
            yield "After a failure, continue with the command that has failed."
        if ending := [each.name for each in self._off_nodes()]:
            yield f"It stops Covey on {listed(ending)}, with all that runs there, so roll back all its stacks at once."
        if removed := [each.name for each in self._needed_nodes() if each.name in self.swarm.removed]:
            yield f"{listed(removed)} was removed from the swarm; join it again while the last command waits."
        if gone := [
            name
            for name in self.started
            if self.swarm.services is not None and name not in self.swarm.services
        ]:
            yield f"The swarm no longer has {', '.join(gone)}; deploy that again afterwards, on the hosts with its data."
        if kept := [each.name for each in self.returning if self._data_constraints(each)]:
            yield f"It adds constraints to {', '.join(kept)}, as the swarm would start tasks anywhere, on empty volumes."
        if self._no_manager and any(map(self._data_constraints, self.returning)):
            yield "A restarting swarm may move tasks before that; see `docker service ps` before clients return."
        for service in (each for each in self.export.services if each.name in self.swarm.running):
            if kept := self._not_returned(service):
                yield f"{service.name} runs in the swarm, so what it has written here stays here: {', '.join(kept)}."
        for service in self._left_stopped():
            hosts, paths = listed(sorted(service.nodes)) or "its host", ", ".join(self._not_returned(service))
            needs = [f"{hosts} has the newest files of {paths}"] if paths else []
            if names := self._of_slots(service):
                needs.append(
                    f"each of {hosts} has a copy of {listed(names)}, as a slot may get any of these nodes"
                )
            needs += ["the swarm has the release that it runs here"] if service.name in self.updated else []
            start = " && ".join(stop_or_start_commands(self._manager, [service], running=True))
            leaves = f"It leaves {service.name} stopped"
            if self._no_manager:
                leaves = f"Docker starts {service.name} at once, unless it was stopped"
            yield f"{leaves}. First make sure that {', and that '.join(needs)}; then: {start}"


def _login(node: str, address: str) -> str:
    return address if address.startswith("ssh://") else f"ssh://{node}"


def _rule(node: SwarmNode, operator: str) -> str:
    return f"node.{'id' if node.name == node.id else 'hostname'}{operator}{node.name}"


def _as_root(node: SwarmNode, script: str) -> str:
    """Return the line that runs a shell script on a node, with sudo unless the login is root."""
    if node.address.startswith("unix://"):
        return f"$(test $(id -u) = 0 || echo sudo) {shlex.join(['sh', '-c', script])}"
    address = RemoteAddress.parse(_login(node.name, node.address))
    sudo = "" if address.user == "root" else "$(test $(id -u) = 0 || echo sudo) "
    return shlex.join(ssh_to(address, f'{sudo}sh -c "{script}"', shared=False))
