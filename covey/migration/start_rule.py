"""The one rule that decides whether an imported service starts. Pure.

It starts only if it runs no more in the swarm, was meant to run there, has the swarm's latest spec, can get its image,
and finds its data on every node where it may run.
"""

import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from covey.model import constraint
from covey.model.names import listed, node_name
from covey.model.objects import Node
from covey.model.specs import Mount, ServiceSpec
from covey.model.states import Availability, MountKind, RestartCondition, ServiceModeKind

from .exported import MountedVolume, SwarmService
from .history import changed_settings

_RSYNC = "rsync -aHAXS --numeric-ids"


@dataclass(frozen=True, slots=True)
class SwarmActivity:
    """What a manager of the swarm says now. `running` has the services that run or are about to.

    If none answers, there are no `services`, and either `unknown` says why, or it `is_off`: no node has a container.
    `down`, `drained` and `removed` are names of nodes. `uses_sudo`: the login at the manager needs that for Docker.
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
    """Where the cluster has a volume, or will have it after the stop. Without files, no task can miss them.

    `problem` says why it has not moved; with `waits_for_stop`, that is all. `copies` are the cluster's nodes by the
    names of the swarm's. `options` are Docker's, and `also_on` has the ids of nodes that have it without a copy.
    """

    problem: str = ""
    waits_for_stop: bool = False
    copies: Mapping[str, Node] = field(default_factory=dict)
    has_files: bool = False
    options: Mapping[str, str] | None = None
    also_on: frozenset[str] = frozenset()
    is_mounted: bool = False  # a task does not follow such a volume: each node must have it
    is_disputed: bool = False  # both sides may have written to it


@dataclass(frozen=True, slots=True)
class FolderFacts:
    """A path that a service binds, with a `FolderListing` of each host: empty without files, None if it is unknown.

    `in_swarm` is by the names of the nodes that have had tasks, and empty for the system's files. `in_cluster` is by the
    ids of the nodes that have the path. The service itself `writes` there or not. `writers` are other services whose
    files the cluster's nodes may have there. `swarm_writers` still write to it in the swarm, each with whether this
    import prints its stop.
    """

    path: str
    in_swarm: Mapping[str, str | None] = field(default_factory=dict)
    in_cluster: Mapping[str, str | None] = field(default_factory=dict)
    writers: Sequence[str] = ()
    writes: bool = False
    is_dockers: bool = False  # it is where Docker keeps volumes
    swarm_writers: Mapping[str, bool] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class StartFacts:
    """All that decides about one service. `source` is as in the export, and `spec` as the cluster has it or will.

    `outdated` says why that spec is not the export's. `targets` are the cluster's `nodes` by the names of the swarm's.
    `anonymous` has the targets of the anonymous volumes that may have files. `no_node` is the scheduler's reason if it
    could place none of its tasks.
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
        """What starts it, whatever the rule says."""
        return f"`covey service start {self.spec.name}`"

    @property
    def last_resort(self) -> str:
        """The remedy of one obstacle, which overrides all others too."""
        return f"{self.start_command} once the import names no other reason"


class Obstacle(NamedTuple):
    """Why a service cannot start, and the remedy. If it `waits_for_stop`, it is no reason not to stop it in the swarm."""

    text: str
    waits_for_stop: bool = False


class Verdict(NamedTuple):
    """`at_rest` says why a service is not meant to run, which leaves nothing to do. `unknown` is for warnings."""

    at_rest: str = ""
    obstacles: tuple[Obstacle, ...] = ()
    unknown: tuple[str, ...] = ()

    @property
    def starts(self) -> bool:
        """Whether it starts now."""
        return not (self.at_rest or self.obstacles)

    @property
    def is_ready(self) -> bool:
        """Whether all is settled that can be before the swarm's services are stopped."""
        return bool(self.at_rest) or all(each.waits_for_stop for each in self.obstacles)


def decide(facts: StartFacts) -> Verdict:
    """Decide whether a service starts."""
    rules = constraint.parse_all(facts.spec.task.placement.constraints)
    allowed = [node for node in facts.nodes if all(rule.holds(node) for rule in rules)]
    obstacles = [*_in_swarm(facts), *_of_spec(facts, allowed), *_of_mounts(facts)]
    for mount in (each for each in facts.source.volumes if each.name in facts.volumes):
        obstacles += _of_volume(facts, mount, allowed)
    for folder in facts.folders:
        obstacles += [*_of_folder_in_swarm(facts, folder, allowed)] or _of_folder(facts, folder, allowed)
        obstacles += _of_writers(facts, folder)
    return Verdict(_at_rest(facts), tuple(dict.fromkeys(obstacles)), tuple(_unknown(facts, allowed)))


# --- whether it is meant to run ---


def _at_rest(facts: StartFacts) -> str:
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
    """Exports of release 0.4.0 do not say what became of tasks."""
    can_end = facts.spec.task.restart.condition is not RestartCondition.ANY
    return can_end and not facts.source.version and facts.live is None


def _in_swarm(facts: StartFacts) -> Iterator[Obstacle]:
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


# --- its release ---


def _of_spec(facts: StartFacts, allowed: Sequence[Node]) -> Iterator[Obstacle]:
    name = facts.spec.name
    if facts.outdated:
        yield Obstacle(facts.outdated)
    if facts.live is not None and (changed := changed_settings(facts.source, facts.live)):
        yield Obstacle(f"it has changed in the swarm since the export ({', '.join(changed)}); export again")
    last_run = (facts.live or facts.source).last_run
    if last_run.is_half_updated:
        yield Obstacle(
            "its update in the swarm is under way or has failed, so tasks run another release than its spec's; finish it "
            f"or roll it back there, and export again. For the spec's release, use {facts.last_resort}"
        )
    elif facts.source.unpinned_image and last_run.image not in ("", facts.source.unpinned_image):
        yield Obstacle(
            "its tasks have got another image by its tag; export again, and to a new file if it is stopped"
        )
    if facts.image_problem:
        yield Obstacle(
            f"its image cannot be had ({facts.image_problem}); use `covey login` if it is private, export again with "
            f"--save-image {name} while a node with it is up, or give it another with `covey service update --image`"
        )
    if facts.source.nodes and not any(each.spec.availability is Availability.ACTIVE for each in allowed):
        wanted = ", ".join(facts.spec.task.placement.constraints) or "none"
        yield Obstacle(
            f"no active node meets its constraints ({wanted}); use --to OLD=NEW, label a node, or change them with "
            "`covey service update`"
        )
    elif facts.source.nodes and facts.no_node:
        yield Obstacle(f"no node would take its tasks ({facts.no_node}); change the nodes, or the service")


# --- its data ---


def _of_mounts(facts: StartFacts) -> Iterator[Obstacle]:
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


def _mount_command(spec: ServiceSpec, mount: Mount) -> str:
    given = [f"type=volume,source={mount.source},target={mount.target}", *["readonly"] * mount.read_only]
    given += [*["volume-nocopy"] * mount.no_copy, *[f"volume-subpath={mount.subpath}"] * bool(mount.subpath)]
    return shlex.join(["covey", "service", "update", "--mount-add", ",".join(given), spec.name])


def _of_volume(facts: StartFacts, mount: MountedVolume, allowed: Sequence[Node]) -> Iterator[Obstacle]:
    volume = facts.volumes[mount.name]
    if volume.problem:
        yield Obstacle(f"volume {mount.name} has not moved", volume.waits_for_stop)
    if volume.problem and not volume.waits_for_stop:
        return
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
                f"node {node_name(node)}, which has volume {mount.name}, takes no tasks; use `covey node update "
                f"--availability active {node_name(node)}`"
            )
    having = {each.id for each in own.values()} | volume.also_on
    lacking = [each for each in allowed if each.id not in having]
    remedy = _keep_off(facts, lacking, allowed)
    if others := [node_name(each) for each in lacking if each in volume.copies.values()]:
        yield Obstacle(f"volume {mount.name} on {listed(others)} is another service's; {remedy}")
        return
    # Other tasks go to the node that has the data.
    goes_anywhere = volume.is_mounted or (facts.spec.mode.kind.everywhere and not mount.by_host)
    if lacking and volume.has_files and (goes_anywhere or (lacking == allowed and not own)):
        names = listed([node_name(each) for each in lacking])
        yield Obstacle(f"on {names} it would start without the files of volume {mount.name}; {remedy}")


def _keep_off(facts: StartFacts, lacking: Sequence[Node], allowed: Sequence[Node]) -> str:
    anyway = f"if it can do without, use {facts.last_resort}"
    if len(rest := [each for each in allowed if each not in lacking]) == 1:
        rules = [f"node.hostname=={node_name(rest[0])}"]
    else:
        rules = [f"node.hostname!={node_name(each)}" for each in lacking]
    flags = [word for rule in rules for word in ("--constraint-add", rule)]
    command = shlex.join(["covey", "service", "update", *flags, facts.spec.name])
    return f"keep it from there with `{command}`, or, {anyway}" if rest else anyway


def _of_folder_in_swarm(
    facts: StartFacts, folder: FolderFacts, allowed: Sequence[Node]
) -> Iterator[Obstacle]:
    """Yield why no rule can say which files belong at a path."""
    path, had = folder.path, _listings_with_files(facts, folder)
    others = {node for node, each in folder.in_swarm.items() if each and each not in had.values()}
    if "{{" in path:
        yield Obstacle(
            f"its bind mount {path} is a template; see that its nodes have the files, then use {facts.last_resort}"
        )
    elif folder.is_dockers:
        yield Obstacle(
            f"it binds {path}, where Docker's volumes stay as they were; mount the volumes by their names with `covey "
            f"service update`, or use {facts.last_resort}"
        )
    elif folder.writes and (others or len(set(filter(None, had.values()))) > len(allowed) > 0):
        yield Obstacle(
            f"its tasks have had different files in {path} on {listed(sorted({*others, *had}))}; give its nodes those "
            f"that count, and use {facts.last_resort}",
            waits_for_stop=not others
            and facts.spec.name in facts.swarm.running,  # a shared folder changes between looks
        )


def _of_writers(facts: StartFacts, folder: FolderFacts) -> Iterator[Obstacle]:
    if folder.swarm_writers and not facts.start_anyway:
        yield Obstacle(
            f"{listed(sorted(folder.swarm_writers))} still writes to {folder.path} in the swarm; stop that, or, if all "
            "hosts share the folder, use --start-anyway",
            waits_for_stop=all(folder.swarm_writers.values()),
        )


def _of_folder(facts: StartFacts, folder: FolderFacts, allowed: Sequence[Node]) -> Iterator[Obstacle]:
    path = folder.path
    had = _listings_with_files(facts, folder)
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
        remedy = f", or {_keep_off(facts, empty, allowed)}" if had else ""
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
            f"{differs}; once that writes no more, copy it there{source} with `{rsync}`, or "
            + _keep_off(facts, other, allowed),
            waits_for_stop=facts.spec.name in facts.swarm.running,
        )


def _listings_with_files(facts: StartFacts, folder: FolderFacts) -> dict[str, str | None]:
    """Select the swarm's nodes that may have data at a path: those of the last tasks, else those of earlier ones."""
    filled = {node: listing for node, listing in folder.in_swarm.items() if listing != ""}
    last = (facts.live or facts.source).nodes
    return {node: listing for node, listing in filled.items() if node in last} or filled


def _differs(facts: StartFacts, folder: FolderFacts, had: Mapping[str, str | None], node: Node) -> bool:
    """A node that takes the place of one of the swarm needs that one's files, and any other node those of some."""
    wanted = [listing for old, listing in had.items() if facts.targets.get(old) == node] or list(had.values())
    found = folder.in_cluster[node.id]
    return bool(wanted) and found is not None and None not in wanted and found not in wanted


def _unknown(facts: StartFacts, allowed: Sequence[Node]) -> Iterator[str]:
    if _may_have_ended(facts) and not _at_rest(facts):
        yield "whether it had ended in the swarm, and so runs once too often"
    for folder in facts.folders:
        had = _listings_with_files(facts, folder)
        unread = [node for node, listing in had.items() if listing is None]
        unread += (node_name(each) for each in allowed if had and folder.in_cluster.get(each.id, "") is None)
        if unread:
            yield f"whether {folder.path} has the files that it had: they could not be listed on {listed(unread)}"
