"""The one rule that decides whether an imported service starts. Pure.

A service starts only if it runs no more in the swarm, was meant to run there, has the swarm's latest spec, can get its
image, and finds its data on every node where it may run. `allowed` is always the list of the cluster's nodes that meet
the service's constraints.

A bind-mounted folder must be equal in names, sizes, times and links; system files, such as `/etc/localtime`, only need
to exist. A service that was removed from the swarm after the export starts only with `--start-anyway`. If no manager of
the swarm answers, the import warns about what it could not check. A service that ends by itself between the last import
and the stop counts as stopped for the move, and runs again.
"""

import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from covey.model.names import listed, node_name
from covey.model.objects import Node
from covey.model.placement import constraint
from covey.model.specs import Mount, ServiceSpec
from covey.model.states import Availability, MountKind, RestartCondition, ServiceModeKind
from covey.validation.host_names import slot_host_name

from .exported import MountedVolume, SwarmService
from .history import changed_settings

_RSYNC = "rsync -aHAXS --numeric-ids"


@dataclass(frozen=True, slots=True)
class SwarmActivity:
    """The state of the swarm at the time of the import, as one of its managers reports it.

    * `running`: the names of the services that run or are about to.
    * `services`: all services by name; None if no manager answers. In that case one of the next two is set.
    * `unknown`: why no manager answers, if containers may still run.
    * `is_off`: no host of the swarm runs a container.
    * `down`, `drained`, `removed`: names of nodes. Paused nodes count as drained.
    * `uses_sudo`: the login at the manager needs sudo for Docker.
    """

    running: frozenset[str] = frozenset()
    unknown: str = ""
    is_off: bool = False
    services: Mapping[str, SwarmService] | None = None
    down: frozenset[str] = frozenset()
    drained: frozenset[str] = frozenset()
    removed: frozenset[str] = frozenset()
    uses_sudo: bool = False


@dataclass(frozen=True, slots=True)
class VolumeFacts:
    """Where the cluster has a named volume, or will have it after the stop.

    * `problem`: why the volume has not moved.
    * `waits_for_stop`: the only problem is that services still write to it in the swarm.
    * `copies`: the cluster's node that gets each copy, by the name of the swarm's node.
    * `has_files`: if not, a task loses nothing on a node that lacks the volume.
    * `options`: the driver options that the volume has in Docker; None if no volume of the swarm is taken.
    * `also_on`: the ids of the nodes that have the volume although no import has copied it there.
    * `is_mounted`: its options mount a disk, a folder or a file server. The scheduler does not send tasks to the node
      of such a volume, so each allowed node must have it.
    * `is_disputed`: both the swarm and the cluster may have written to it.
    """

    problem: str = ""
    waits_for_stop: bool = False
    copies: Mapping[str, Node] = field(default_factory=dict)
    has_files: bool = False
    options: Mapping[str, str] | None = None
    also_on: frozenset[str] = frozenset()
    is_mounted: bool = False
    is_disputed: bool = False


@dataclass(frozen=True, slots=True)
class FolderFacts:
    """A host path that a service binds, and the files that the hosts have there.

    The files of a host are given as the digest of a `FolderListing`: empty without files, None if they are unknown.

    * `in_swarm`: the digests by the names of the swarm's nodes that have had tasks. Empty for a system path.
    * `in_cluster`: the digests by the ids of the cluster's nodes. A node that lacks the path has no entry.
    * `writers`: other services whose files may be at this path on the cluster's nodes, and must not be overwritten.
    * `writes`: whether the service itself may write there.
    * `is_in_docker_volumes`: the path is in the folder in which Docker keeps its volumes.
    * `swarm_writers`: other services that still write there in the swarm, each with whether it is part of this import,
      which then prints the command that stops it.
    """

    path: str
    in_swarm: Mapping[str, str | None] = field(default_factory=dict)
    in_cluster: Mapping[str, str | None] = field(default_factory=dict)
    writers: Sequence[str] = ()
    writes: bool = False
    is_in_docker_volumes: bool = False
    swarm_writers: Mapping[str, bool] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class StartFacts:
    """All that `decide` knows about one service.

    * `source`: the service as the export has it.
    * `spec`: its spec as the cluster has it, or will have it.
    * `nodes`: the cluster's nodes that are up.
    * `targets`: the cluster's node that replaces each node of the swarm, by the name of the swarm's node.
    * `outdated`: why `spec` could not be brought up to date with the export.
    * `image_problem`: why the cluster cannot get the image.
    * `no_node`: the scheduler's reason, if it could assign none of the tasks to a node.
    * `anonymous`: the mount targets of the anonymous volumes that may have files.
    """

    source: SwarmService
    spec: ServiceSpec
    swarm: SwarmActivity
    nodes: Sequence[Node] = ()
    targets: Mapping[str, Node] = field(default_factory=dict)
    outdated: str = ""
    image_problem: str = ""
    no_node: str = ""
    volumes: Mapping[str, VolumeFacts] = field(default_factory=dict)
    anonymous: Collection[str] = ()
    folders: Sequence[FolderFacts] = ()
    start_anyway: bool = False

    @property
    def live(self) -> SwarmService | None:
        """The service as the swarm has it now, if that is known."""
        return (self.swarm.services or {}).get(self.spec.name)

    @property
    def start_command(self) -> str:
        """The command that starts the service whatever the rule says, quoted for a message."""
        return f"`covey service start {self.spec.name}`"

    @property
    def last_resort(self) -> str:
        """The advice to start the service by hand. It has a caution, as that overrides all other obstacles, too."""
        return f"{self.start_command} once the import names no other reason"


class Obstacle(NamedTuple):
    """Why a service cannot start, and the remedy.

    `waits_for_stop`: the obstacle is expected until the service is stopped in the swarm, so the stop may go ahead.
    """

    text: str
    waits_for_stop: bool = False


class Verdict(NamedTuple):
    """What `decide` has found for one service.

    `at_rest` says why the service is not meant to run, as for a job that has run. It then stays stopped, and nothing is
    left to do for it. `unknown` lists what could not be checked; that causes warnings, but does not prevent the start.
    """

    at_rest: str = ""
    obstacles: tuple[Obstacle, ...] = ()
    unknown: tuple[str, ...] = ()

    @property
    def starts(self) -> bool:
        """Whether it starts now."""
        return not (self.at_rest or self.obstacles)

    @property
    def is_ready(self) -> bool:
        """Whether the service may be stopped in the swarm: it is at rest, or each obstacle only waits for the stop."""
        return bool(self.at_rest) or all(each.waits_for_stop for each in self.obstacles)


def decide(facts: StartFacts) -> Verdict:
    """Decide whether a service starts."""
    rules = constraint.parse_all(facts.spec.task.placement.constraints)
    allowed = [node for node in facts.nodes if all(rule.holds(node) for rule in rules)]
    obstacles = [*_swarm_obstacles(facts), *_spec_obstacles(facts, allowed), *_mount_obstacles(facts)]
    obstacles += _host_name_obstacles(facts)
    for mount in (each for each in facts.source.volumes if each.name in facts.volumes):
        obstacles += _volume_obstacles(facts, mount, allowed)
    for folder in facts.folders:
        # The cluster's folders are compared only if it is clear which files they should have.
        obstacles += [*_unclear_folder(facts, folder, allowed)] or _folder_obstacles(facts, folder, allowed)
        obstacles += _writer_obstacles(facts, folder)
    return Verdict(_why_at_rest(facts), tuple(dict.fromkeys(obstacles)), tuple(_unknowns(facts, allowed)))


# --- whether it is meant to run ---


def _why_at_rest(facts: StartFacts) -> str:
    """Say why the service is not meant to run; nothing if it is."""
    spec, last = facts.spec, facts.live or facts.source
    if spec.mode.kind.job:
        return (
            ""
            if spec.schedule
            else f"it is a job that has run in the swarm; {facts.start_command} runs it again"
        )
    if last.last_run.has_ended:
        return f"it has ended in the swarm, which does not restart it; {facts.start_command} runs it again"
    if spec.mode.kind is ServiceModeKind.REPLICATED and not spec.mode.replicas and not last.replicas:
        scale = f"covey service scale {spec.name}={last.previous_replicas or 1}"
        return f"it has 0 replicas in the swarm; to run it: `{scale}`, and {facts.start_command}"
    if _may_have_ended(facts) and spec.task.restart.condition is RestartCondition.NONE:
        return f"it is never restarted, and may have ended in the swarm; {facts.start_command} runs it"
    return ""


def _may_have_ended(facts: StartFacts) -> bool:
    """Tell whether the service may have ended in the swarm without the import knowing.

    Exports of release 0.4.0 do not say what became of tasks, so only the live swarm could tell.
    """
    can_end = facts.spec.task.restart.condition is not RestartCondition.ANY
    return can_end and not facts.source.version and facts.live is None


def _swarm_obstacles(facts: StartFacts) -> Iterator[Obstacle]:
    """Yield an obstacle if the service may still run in the swarm, or was removed there."""
    swarm = facts.swarm
    if facts.start_anyway:
        return
    if swarm.unknown:
        yield Obstacle(f"it may still run in the swarm ({swarm.unknown}, or use --start-anyway)")
    elif facts.spec.name in swarm.running:
        yield Obstacle(
            "it still runs in the swarm; stop it there, or use --start-anyway", waits_for_stop=True
        )
    elif swarm.services is not None and facts.live is None:
        yield Obstacle(
            "it was removed from the swarm since the export; to start it as it was then, use --start-anyway"
        )


# --- its spec, image and nodes ---


def _spec_obstacles(facts: StartFacts, allowed: Sequence[Node]) -> Iterator[Obstacle]:
    name = facts.spec.name
    if facts.outdated:
        yield Obstacle(facts.outdated)
    if facts.live is not None and (changed := changed_settings(facts.source, facts.live)):
        yield Obstacle(f"it has changed in the swarm since the export ({', '.join(changed)}); export again")
    last_run = (facts.live or facts.source).last_run
    if last_run.is_half_updated:
        # After the stop, Docker's rollback would undo the stop, and start all tasks in the spec's release.
        remedy = (
            "finish it or roll it back"
            if name in facts.swarm.running
            else "for the earlier release, update it"
        )
        yield Obstacle(
            "its update in the swarm is under way or has failed, so tasks have run a different release from "
            f"its spec's; {remedy} there, and export again. For the spec's release, use {facts.last_resort}"
        )
    elif facts.source.unpinned_image and last_run.image not in ("", facts.source.unpinned_image):
        yield Obstacle(
            "its tasks have run a different image with the same tag; export again, to a new file if it is stopped"
        )
    if facts.image_problem:
        yield Obstacle(
            f"cannot pull its image ({facts.image_problem}); use `covey login` if it is private, export again with "
            f"--save-image {name} while a node with it is up, or give it another with `covey service update --image`"
        )
    # A service that had no tasks in the swarm needs no node in the cluster either.
    if facts.source.nodes and not any(each.spec.availability is Availability.ACTIVE for each in allowed):
        wanted = ", ".join(facts.spec.task.placement.constraints) or "none"
        yield Obstacle(
            f"no active node meets its constraints ({wanted}); use --to OLD=NEW, label a node, or change them with "
            "`covey service update`"
        )
    elif facts.source.nodes and facts.no_node:
        yield Obstacle(f"no node can run its tasks ({facts.no_node}); change the nodes, or the service")


# --- its data ---


def _mount_obstacles(facts: StartFacts) -> Iterator[Obstacle]:
    """Yield obstacles for anonymous volumes with files, and for mount options that Docker has ignored."""
    for target in sorted(facts.anonymous):
        yield Obstacle(
            f"its volume at {target} is anonymous and may have files, which the stop in the swarm deletes; export "
            f"again if its task has restarted, or save them first (`docker cp`), and use {facts.last_resort}"
        )
    for mount in (each for each in facts.spec.task.container.mounts if each.kind is MountKind.VOLUME):
        own = (each.name for each in facts.source.volumes if each.target == mount.target)
        made_with = [facts.volumes[name].options for name in own if name in facts.volumes]
        if mount.volume_options and any(each not in (None, mount.volume_options) for each in made_with):
            yield Obstacle(
                f"Docker has ignored the options of its mount at {mount.target}, as the volume existed, and Covey would "
                f"not; remove them from your files, and here: `{_mount_command(facts.spec, mount)}`"
            )


def _host_name_obstacles(facts: StartFacts) -> Iterator[Obstacle]:
    """Yield an obstacle if the swarm's RabbitMQ had the id of its container as its name, and managers gave it another."""
    spec, name = facts.spec, facts.spec.task.container.hostname
    if name == slot_host_name(spec) and not facts.source.spec["TaskTemplate"]["ContainerSpec"].get(
        "Hostname"
    ):
        yield Obstacle(
            "RabbitMQ has its data under the host name of its last task, in mnesia/rabbit@NAME; use "
            f"`covey service update --hostname NAME {spec.name}`, or to start empty, {facts.last_resort}"
        )


def _mount_command(spec: ServiceSpec, mount: Mount) -> str:
    """Return the command that replaces a mount by the same mount without volume options."""
    given = [f"type=volume,source={mount.source},target={mount.target}"]
    if mount.read_only:
        given.append("readonly")
    if mount.no_copy:
        given.append("volume-nocopy")
    if mount.subpath:
        given.append(f"volume-subpath={mount.subpath}")
    return shlex.join(["covey", "service", "update", "--mount-add", ",".join(given), spec.name])


def _volume_obstacles(facts: StartFacts, mount: MountedVolume, allowed: Sequence[Node]) -> Iterator[Obstacle]:
    """Yield why a task could not run where a named volume is, or might start on a node without its files."""
    volume = facts.volumes[mount.name]
    if volume.problem:
        yield Obstacle(f"volume {mount.name} has not been copied", volume.waits_for_stop)
    if volume.problem and not volume.waits_for_stop:
        return
    # The copies that this service's tasks had in the swarm; all copies if it had none of them.
    own = {old: node for old, node in volume.copies.items() if old in mount.nodes} or volume.copies
    for old, node in own.items():
        if mount.by_host and node_name(node) != old:
            yield Obstacle(
                f"on node {node_name(node)} its volume {mount.name} would have another name; change the mount, then use "
                f"{facts.last_resort}"
            )
        elif node not in allowed:
            yield Obstacle(
                f"its constraints exclude node {node_name(node)}, which has volume {mount.name}; change them with "
                "`covey service update`"
            )
        elif node.spec.availability is not Availability.ACTIVE:
            yield Obstacle(
                f"node {node_name(node)}, which has volume {mount.name}, does not accept "
                f"tasks; use `covey node update --availability active {node_name(node)}`"
            )
    having = {each.id for each in own.values()} | volume.also_on
    lacking = [each for each in allowed if each.id not in having]
    remedy = _constraint_remedy(facts, lacking, allowed)
    if others := [node_name(each) for each in lacking if each in volume.copies.values()]:
        yield Obstacle(f"volume {mount.name} on {listed(others)} belongs to another service; {remedy}")
        return
    # The scheduler sends a task to the node that has its data, except in these two cases: a volume with options, and a
    # global service whose volume has the same name on all nodes.
    goes_anywhere = volume.is_mounted or (facts.spec.mode.kind.everywhere and not mount.by_host)
    if lacking and volume.has_files and (goes_anywhere or (lacking == allowed and not own)):
        names = listed([node_name(each) for each in lacking])
        yield Obstacle(f"on {names} it would start without the files of volume {mount.name}; {remedy}")


def _constraint_remedy(facts: StartFacts, lacking: Sequence[Node], allowed: Sequence[Node]) -> str:
    """Advise constraints that exclude the `lacking` nodes, if any node would remain, or a start by hand."""
    anyway = f"if it does not need the files, use {facts.last_resort}"
    if len(rest := [each for each in allowed if each not in lacking]) == 1:
        rules = [f"node.hostname=={node_name(rest[0])}"]
    else:
        rules = [f"node.hostname!={node_name(each)}" for each in lacking]
    flags = [word for rule in rules for word in ("--constraint-add", rule)]
    command = shlex.join(["covey", "service", "update", *flags, facts.spec.name])
    return f"exclude those nodes with `{command}`, or, {anyway}" if rest else anyway


def _unclear_folder(facts: StartFacts, folder: FolderFacts, allowed: Sequence[Node]) -> Iterator[Obstacle]:
    """Yield an obstacle if the import cannot tell which files belong at a bound path."""
    path, had = folder.path, _listings_with_files(facts, folder)
    # The nodes of earlier tasks that have other files than any node of the last tasks.
    others = {node for node, each in folder.in_swarm.items() if each and each not in had.values()}
    if "{{" in path:
        yield Obstacle(
            f"its bind mount {path} is a template; make sure that its nodes have the files, "
            f"then use {facts.last_resort}"
        )
    elif folder.is_in_docker_volumes:
        yield Obstacle(
            f"it binds {path}, which holds Docker's old copies of the volumes; mount the "
            f"volumes by their names with `covey service update`, or use {facts.last_resort}"
        )
    elif folder.writes and (others or len(set(filter(None, had.values()))) > len(allowed) > 0):
        # Either an earlier task has left other files, or there are more different folders than nodes to take them.
        yield Obstacle(
            f"its tasks have had different files in {path} on {listed(sorted({*others, *had}))}; copy the "
            f"correct files to its nodes, and use {facts.last_resort}",
            # A folder that all hosts share can change between two listings, until the service is stopped.
            waits_for_stop=not others and facts.spec.name in facts.swarm.running,
        )


def _writer_obstacles(facts: StartFacts, folder: FolderFacts) -> Iterator[Obstacle]:
    if folder.swarm_writers and not facts.start_anyway:
        yield Obstacle(
            f"{listed(sorted(folder.swarm_writers))} still writes to {folder.path} in the swarm; stop that, or, if all "
            "hosts share the folder, use --start-anyway",
            waits_for_stop=all(folder.swarm_writers.values()),
        )


def _folder_obstacles(facts: StartFacts, folder: FolderFacts, allowed: Sequence[Node]) -> Iterator[Obstacle]:
    """Yield obstacles for the cluster's nodes on which a bound path is missing, or differs from the swarm's."""
    path = folder.path
    had = _listings_with_files(facts, folder)
    # If the swarm had files there, every allowed node needs them. Otherwise the path need only exist, on the nodes that
    # replace those of the service's tasks.
    needed = (
        allowed if had else [each for each in allowed if each in map(facts.targets.get, facts.source.nodes)]
    )
    source = f" from {listed(sorted(had))}" if had else ""
    empty = [
        each
        for each in needed
        if each.id not in folder.in_cluster or (had and folder.in_cluster[each.id] == "")
    ]
    if empty:
        names, state = (
            listed([node_name(each) for each in empty]),
            "is missing or empty" if had else "is missing",
        )
        remedy = f", or {_constraint_remedy(facts, empty, allowed)}" if had else ""
        yield Obstacle(f"{path} {state} on {names}; copy it there{source} with `{_RSYNC}`{remedy}")
    elif allowed and not any(each.id in folder.in_cluster for each in allowed):
        yield Obstacle(f"no node has {path}; copy it there")
    other = [each for each in needed if each not in empty and _differs(facts, folder, had, each)]
    differs = f"{path} on {listed([node_name(each) for each in other])} has other files, sizes or times than in the swarm"
    if other and folder.writers:
        yield Obstacle(
            f"{differs}, and they may be those of {listed(folder.writers)}; overwrite nothing, but bind another path, or "
            f"add what is missing, and use {facts.last_resort}"
        )
    elif other:
        rsync = f"{_RSYNC} --delete -b --backup-dir={shlex.quote(path.rstrip('/'))}.old-$(date +%s)"
        yield Obstacle(
            f"{differs}; once nothing writes to it any more, copy it there{source} with `{rsync}`, or "
            + _constraint_remedy(facts, other, allowed),
            waits_for_stop=facts.spec.name in facts.swarm.running,
        )


def _listings_with_files(facts: StartFacts, folder: FolderFacts) -> dict[str, str | None]:
    """Return the listings of the swarm's nodes that may have files at a path, by node.

    The nodes of the last tasks count. Only if none of them may have files, those of earlier tasks count.
    """
    filled = {node: listing for node, listing in folder.in_swarm.items() if listing != ""}
    last = (facts.live or facts.source).nodes
    return {node: listing for node, listing in filled.items() if node in last} or filled


def _differs(facts: StartFacts, folder: FolderFacts, had: Mapping[str, str | None], node: Node) -> bool:
    """Tell whether a node of the cluster is known to have other files at a path than it should.

    A node that replaces one of the swarm's nodes in `had` must have that node's files. Any other node must have the
    files of any one of them.
    """
    wanted = [listing for old, listing in had.items() if facts.targets.get(old) == node] or list(had.values())
    found = folder.in_cluster[node.id]
    return bool(wanted) and found is not None and None not in wanted and found not in wanted


def _unknowns(facts: StartFacts, allowed: Sequence[Node]) -> Iterator[str]:
    """Yield what could not be checked. Each text continues the words "it is not known"."""
    if _may_have_ended(facts) and not _why_at_rest(facts):
        yield "whether it had ended in the swarm, and so would run a second time"
    for folder in facts.folders:
        had = _listings_with_files(facts, folder)
        unread = [node for node, listing in had.items() if listing is None]
        unread += (node_name(each) for each in allowed if had and folder.in_cluster.get(each.id, "") is None)
        if unread:
            yield f"whether {folder.path} has the files that it had: they could not be listed on {listed(unread)}"
