"""The services of a run, and the edits that people make to them, in the stack file or with `service update`."""

from collections.abc import Callable, Sequence
from random import Random

from msgspec.structs import replace

from covey.model.specs import (
    FOREVER_NS,
    Canary,
    ContainerSpec,
    Mount,
    RestartPolicy,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
    UpdateConfig,
)
from covey.model.stacks import NAMESPACE_LABEL
from covey.model.states import FailureAction, MountKind, ServiceModeKind, UpdateOrder
from tests.sim.operations.stack import image_of, with_constraints, with_container

STACK = "wiki"
ON_SERVER = "nas-"
"""Begins the names of the volumes that are on a file server."""
DATA_WAIT_MS = 3_000

_MS = 1_000_000
_SOURCES = {"db": "pg", "tool": "pg", "app": "uploads", "proxy": "uploads"}
_STACKS = (("db",), ("db",), ("db", "tool"), ("db", "app"), ("app",), ("app", "proxy"))
_NFS = {"type": "nfs", "device": ":/export", "o": "addr=192.0.2.200"}

SUFFIXES = ("", "2", "3")

Edit = Callable[[Random, ServiceSpec], ServiceSpec]


def role_of(spec: ServiceSpec) -> str:
    """Return what a service is for. Renaming adds digits to that."""
    return spec.name.removeprefix(f"{STACK}_").rstrip("0123456789")


def is_server(spec: ServiceSpec) -> bool:
    """Whether the tasks of a spec need their files for themselves."""
    return role_of(spec) == "db"


def is_plainly_server(spec: ServiceSpec) -> bool:
    """Whether the spec of a server shows that it is one. Otherwise only its node can find out."""
    is_declared = spec.backup_database or spec.task.placement.volume_sharing == "exclusive"
    return bool(is_declared) or image_of(spec).startswith("postgres:")


def _placed(spec: ServiceSpec, **fields: object) -> ServiceSpec:
    return replace(spec, task=replace(spec.task, placement=replace(spec.task.placement, **fields)))


# --- the first version ---


def draw_stack(rng: Random) -> dict[str, ServiceSpec]:
    """Draw the stack file of a run. It has few services, so that many commands meet at each."""
    specs = [_service(rng, role) for role in rng.choice(_STACKS)]
    if rng.random() < 0.4:
        specs = [source(rng, specs[0]), *specs[1:]]
        specs[1:] = (like(each, specs[0]) for each in specs[1:])
    return {each.name: each for each in specs}


def _service(rng: Random, role: str) -> ServiceSpec:
    mount = Mount(MountKind.VOLUME, _SOURCES[role], "/data", read_only=role == "proxy")
    spec = ServiceSpec(
        name=f"{STACK}_{role}",
        labels={NAMESPACE_LABEL: STACK},
        task=TaskSpec(
            container=ContainerSpec(image="good:1", stop_grace_ns=1_000 * _MS, mounts=(mount,)),
            restart=RestartPolicy(delay_ns=300 * _MS),
        ),
    )
    if role == "db":
        spec = _server(rng, spec)
    elif role == "tool":  # it has the server's image, or another one, and may have write access
        spec = with_container(spec, image=rng.choice(("good:1", "postgres:1")), args=("sleep", "infinity"))
        spec = read_only(rng, spec) if rng.random() < 0.4 else spec
    elif rng.random() < 0.5:
        spec = sharing(rng, replicas(rng, spec))
    return update_options(rng, spec)


def _server(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    """Draw how a database can be recognized: by its image's name, by its files and program, or by a declaration."""
    match rng.choice(("name", "name", "files", "files", "backups", "exclusive")):
        case "name":
            return with_container(spec, image="postgres:1")
        case "files":
            return with_container(spec, image="store:1")
        case "backups":
            return replace(with_container(spec, image="store:1"), backup_database="postgres")
        case _:
            return _placed(spec, volume_sharing="exclusive")


# --- edits ---


def _with_first_mount(spec: ServiceSpec, **fields: object) -> ServiceSpec:
    first, *others = spec.task.container.mounts or (
        Mount(MountKind.VOLUME, _SOURCES[role_of(spec)], "/data"),
    )
    return with_container(spec, mounts=(replace(first, **fields), *others))


def like(spec: ServiceSpec, other: ServiceSpec) -> ServiceSpec:
    """Give a service the files of another one, if it is meant to work with them."""
    if _SOURCES[role_of(spec)] != _SOURCES[role_of(other)] or not other.task.container.mounts:
        return spec
    mount = other.task.container.mounts[0]
    return _with_first_mount(spec, kind=mount.kind, source=mount.source, volume_options=mount.volume_options)


def source(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    """Draw a volume, one for each slot, one on a file server, or a folder of one of two checkouts."""
    name = _SOURCES[role_of(spec)]
    volumes = (name, name, f"{name}2", name + "-{{.Task.Slot}}", ON_SERVER + name)
    chosen = rng.choice((*volumes, f"/srv/{name}", f"/srv/{name}", f"/opt/{name}"))
    kind = MountKind.BIND if chosen.startswith("/") else MountKind.VOLUME
    return _with_first_mount(
        spec, kind=kind, source=chosen, volume_options=_NFS if chosen.startswith(ON_SERVER) else {}
    )


def target(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    paths = ("/data", "/files", *("/var/lib/postgresql/data",) * image_of(spec).startswith("postgres:"))
    return _with_first_mount(spec, target=rng.choice(paths))


def read_only(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    mounts = spec.task.container.mounts
    return _with_first_mount(spec, read_only=bool(mounts) and not mounts[0].read_only)


def no_mounts(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    return with_container(spec, mounts=())


def logs(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    """Add a second volume, or take it away."""
    mounts = spec.task.container.mounts
    added = (Mount(MountKind.VOLUME, "logs", "/logs"),) * (len(mounts) == 1)
    return with_container(spec, mounts=(*mounts[:1], *added))


def new_tag(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    return with_container(spec, image=f"{image_of(spec).partition(':')[0]}:{rng.getrandbits(16)}")


def broken_tag(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    return with_container(spec, image=f"{image_of(spec).partition(':')[0]}:absent")


def replicas(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    if spec.mode.kind.everywhere:
        return spec
    return replace(spec, mode=replace(spec.mode, replicas=rng.choice((0, 1, 1, 1, 2, 2, 2, 3))))


def other_mode(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    """Make a service global, or replicated. It has to be created again for that."""
    return replace(
        spec, mode=ServiceMode() if spec.mode.kind.everywhere else ServiceMode(ServiceModeKind.GLOBAL)
    )


def sharing(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    if spec.task.placement.volume_sharing == "exclusive":
        return spec
    return _placed(spec, volume_sharing=rng.choice(("", "", "shared", "separate")))


def canary(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    """Turn canaries on or off. They are refused with a local volume."""
    return replace(spec, canary=None if spec.canary else Canary(1))


def data_wait(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    return _placed(spec, data_wait_ns=rng.choice((None, FOREVER_NS, DATA_WAIT_MS * _MS)))


def update_options(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    config = UpdateConfig(
        parallelism=rng.choice((0, 1)),
        failure_action=rng.choice((FailureAction.PAUSE, FailureAction.ROLLBACK)),
        monitor_ns=300 * _MS,
        order=rng.choice(tuple(UpdateOrder)),
    )
    return replace(spec, update=config, rollback=replace(config, failure_action=FailureAction.PAUSE))


def constraint(rng: Random, spec: ServiceSpec, hosts: Sequence[str]) -> ServiceSpec:
    """Ask for one host, or for any other, or for none in particular."""
    if spec.task.placement.constraints and rng.random() < 0.4:
        return with_constraints(spec)
    return with_constraints(spec, f"node.hostname{rng.choice(('==', '==', '!='))}{rng.choice(hosts)}")


def allows(spec: ServiceSpec, host: str) -> bool:
    """Whether a host satisfies what `constraint` has drawn."""
    return all(("==" in each) == each.endswith(f"={host}") for each in spec.task.placement.constraints)


def edited(rng: Random, spec: ServiceSpec, hosts: Sequence[str]) -> ServiceSpec:
    """Return a spec with one or two edits."""
    weights: dict[Edit, float] = {
        new_tag: 5,
        broken_tag: 1,
        source: 5,
        target: 1,
        no_mounts: 0.7,
        read_only: 0.7,
        lambda rng, spec: constraint(rng, spec, hosts): 5,
        update_options: 1,
        data_wait: 1,
    }
    if role_of(spec) != "tool":
        weights |= {replicas: 2, sharing: 1}
    if any(each.source.startswith(("/", ON_SERVER)) for each in spec.task.container.mounts) or spec.canary:
        weights[canary] = 1.5
    if role_of(spec) == "app":
        weights[logs] = 1
    if image_of(spec).endswith(":absent"):
        spec = new_tag(rng, spec)
    for edit in rng.choices(list(weights), list(weights.values()), k=rng.choice((1, 1, 2))):
        spec = edit(rng, spec)
    return spec


# --- what the checkers read in a spec ---


def source_in(mount: Mount, slot: object) -> str:
    return mount.source.replace("{{.Task.Slot}}", str(slot))


def written_names(spec: ServiceSpec) -> set[str]:
    mounts = (each for each in spec.task.container.mounts if not each.read_only)
    return {source_in(each, slot + 1) for each in mounts for slot in range(spec.mode.replicas)}


def is_separate(spec: ServiceSpec) -> bool:
    return spec.task.placement.volume_sharing == "separate"


def is_replaceable(spec: ServiceSpec) -> bool:
    """Whether `separate` limits the wait of a service: it is no database, no member, and has no single named volume."""
    sources = [each.source for each in spec.task.container.mounts]
    is_single = spec.mode.replicas < 2 and not all(each.startswith("/") for each in sources)
    return is_separate(spec) and not (is_plainly_server(spec) or is_single or "{{" in "".join(sources))


def is_held_by_folders(spec: ServiceSpec) -> bool:
    """With `separate`, files alone do not make a service a database: they may be an upload."""
    is_known = is_server(spec) and is_plainly_server(spec)
    return not spec.mode.kind.everywhere and (is_known or not is_separate(spec))


def are_apart(specs: Sequence[ServiceSpec], hosts: Sequence[str]) -> bool:
    """Whether constraints allow no host to all of the services that they allow some."""
    allowed = [found for spec in specs if (found := {each for each in hosts if allows(spec, each)})]
    return not set(hosts).intersection(*allowed)
