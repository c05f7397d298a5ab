"""Reads from a container's files what people see of it: when it ran, and with which command, environment and mounts.

The files say when: the OCI specification is written once, when the container is created; its record last when the
container has started; and conmon writes the exit code when it has ended. So this works for containers of any age.
"""

import asyncio
import stat
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from agent.runtime.oci.bundle import Bundle, ContainerNotes, RecordedPhase
from agent.runtime.oci.container_handle import ContainerHandle
from agent.runtime.oci.spec import INIT_TARGET
from agent.runtime.runtime import ContainerFacts, MountedPath
from covey.io.trees import tree_size


class _User(Struct, frozen=True):
    uid: int = 0
    gid: int = 0


class _Process(Struct, frozen=True):
    args: tuple[str, ...] = ()
    env: tuple[str, ...] = ()
    cwd: str = ""
    user: _User = _User()


class _BoundPath(Struct, frozen=True):
    destination: str
    source: str = ""
    type: str = ""
    options: tuple[str, ...] = ()


class _Root(Struct, frozen=True):
    readonly: bool = False


class StoredSpecification(Struct, frozen=True):
    """The part of the OCI specification that is needed."""

    hostname: str = ""
    process: _Process = _Process()
    mounts: tuple[_BoundPath, ...] = ()
    root: _Root = _Root()


async def describe_containers(
    ids: Iterable[str],
    handles: Mapping[str, ContainerHandle],
    bundle_of: Callable[[str], Bundle],
    *,
    sizes: bool,
) -> dict[str, ContainerFacts]:
    """See `Runtime.describe`. The files of a container that has ended are read only once."""
    asked = {id: handles.get(id) for id in ids}
    found = {id: each.final_facts for id, each in asked.items() if each and each.final_facts}
    if unread := [bundle_of(id) for id in asked if id not in found]:
        for id, facts in (await asyncio.to_thread(read_facts, unread)).items():
            found[id] = facts
            if (handle := asked[id]) and handle.final and facts.started_ns and facts.finished_ns:
                handle.final_facts = facts
    return await with_sizes(found, {id: bundle_of(id).upper for id in found}) if sizes else found


def read_facts(bundles: Sequence[Bundle]) -> dict[str, ContainerFacts]:
    """Read the facts about containers, by id, without those that are gone. It blocks: call it in a thread."""
    return {each.id: facts for each in bundles if (facts := _read(each)) is not None}


def _read(bundle: Bundle) -> ContainerFacts | None:
    try:
        if not stat.S_ISREG((status := bundle.config.lstat()).st_mode):
            return None  # it is being created, and the link leads to its secrets
        spec = read_specification(bundle)
    except (FileNotFoundError, msgspec.DecodeError):
        return None
    record = bundle.read_record()
    started_ns, finished_ns = 0, _written_ns(bundle.exit_code)
    if record is not None and record.phase is RecordedPhase.RUNNING:
        started_ns = _written_ns(bundle.record)
        if finished_ns:  # a container that ends at once may do so before its start is recorded
            started_ns = min(started_ns, finished_ns)
    facts = facts_of(spec, read_notes(bundle))
    return replace(facts, created_ns=status.st_mtime_ns, started_ns=started_ns, finished_ns=finished_ns)


def read_specification(bundle: Bundle) -> StoredSpecification:
    """Read a container's OCI specification. It has neither secret variables nor staged mounts."""
    with suppress(FileNotFoundError):
        return msgspec.json.decode(bundle.plain_config.read_bytes(), type=StoredSpecification)
    return msgspec.json.decode(bundle.config.read_bytes(), type=StoredSpecification)


def volumes_of(bundle: Bundle, directory: Path) -> tuple[str, ...]:
    """Name the volumes below `directory` that a container uses. The records of earlier releases do not have them."""
    try:
        sources = [Path(each.source) for each in read_specification(bundle).mounts]
    except (FileNotFoundError, msgspec.DecodeError):
        return ()
    return tuple(sorted({each.parent.name for each in sources if each.parent.parent == directory}))


def facts_of(spec: StoredSpecification, notes: ContainerNotes) -> ContainerFacts:
    """Describe a container, without times and sizes."""
    process = spec.process
    args = process.args[2:] if process.args[:1] == (INIT_TARGET,) else process.args
    return ContainerFacts(
        args=args,
        env=process.env,
        cwd=process.cwd,
        uid=process.user.uid,
        gid=process.user.gid,
        hostname=spec.hostname,
        mounts=tuple(MountedPath(each.destination, each.source) for each in spec.mounts),
        labels=notes.labels,
        image_id=notes.image_id,
        exposed_ports=notes.exposed_ports,
        entrypoint=notes.entrypoint,
        log_origin=notes.log_origin,
        layers=notes.layers,
    )


async def with_sizes(
    facts: Mapping[str, ContainerFacts], uppers: Mapping[str, Path]
) -> dict[str, ContainerFacts]:
    """Measure containers, by id, that have these upper layers."""

    def measured(each: ContainerFacts, upper: Path) -> ContainerFacts:
        written = tree_size(upper)
        return replace(each, written_bytes=written, total_bytes=written + sum(map(_layer_size, each.layers)))

    return await asyncio.to_thread(lambda: {id: measured(each, uppers[id]) for id, each in facts.items()})


def read_notes(bundle: Bundle) -> ContainerNotes:
    """Read what only people need to know of a container."""
    try:
        return msgspec.json.decode(bundle.notes.read_bytes(), type=ContainerNotes)
    except (FileNotFoundError, msgspec.DecodeError):
        return ContainerNotes()


def last_active_ns(bundle: Bundle) -> int:
    """When a container ended. After a power loss, that is only known from its start and its last output."""
    return max(map(_written_ns, (bundle.exit_code, bundle.log, bundle.record)))


def _written_ns(path: Path) -> int:
    try:
        return path.stat().st_mtime_ns
    except FileNotFoundError:
        return 0


@lru_cache(maxsize=4096)
def _layer_size(path: str) -> int:
    """The size of a layer of an image, which never changes."""
    return tree_size(Path(path))
