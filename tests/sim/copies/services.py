"""The services of a run, and their edits. `app` has volume `ledger`. `helper` may share that, and also has `cache`."""

from random import Random

from msgspec.structs import replace

from covey.model.specs import BackupPolicy, ContainerSpec, Mount, Placement, Retention, ServiceSpec, TaskSpec
from covey.model.states import MountKind
from tests.sim.standbys.commands import INTERVAL_NS


def draw_services(rng: Random) -> dict[str, ServiceSpec]:
    layout = rng.choice(("files", "files", "database", "database", "shared", "shared", "apart"))
    wait_ns = rng.choice((None, None, None, 4 * 10**9))
    target = "/var/lib/postgresql/data" if layout == "database" else "/ledger"
    specs = [_with_backups(rng, _spec("app", {"ledger": target}, wait_ns))]
    if layout == "shared":
        specs.append(_spec("helper", {"ledger": target, "cache": "/cache"}, wait_ns))
    elif layout == "apart":
        specs.append(_spec("helper", {"cache": "/cache"}, wait_ns))
    return {each.name: each for each in specs}


def _spec(name: str, targets: dict[str, str], wait_ns: int | None) -> ServiceSpec:
    mounts = tuple(Mount(MountKind.VOLUME, volume, target) for volume, target in targets.items())
    container = ContainerSpec(image="good:1", mounts=mounts, stop_grace_ns=10**9)
    task = TaskSpec(
        container=container,
        placement=Placement(
            data_wait_ns=wait_ns, volume_sharing="" if "postgresql" in mounts[0].target else "shared"
        ),
    )
    return ServiceSpec(name=name, task=task, standby_ns=INTERVAL_NS)


def _is_database(spec: ServiceSpec) -> bool:
    return "postgresql" in spec.task.container.mounts[0].target


def _with_backups(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    policy = BackupPolicy(f"*/{rng.choice((4, 10, 20))} * * * * *", keep=Retention(last=rng.choice((1, 2))))
    return replace(spec, backup=policy, backup_database="postgres" if _is_database(spec) else "")


def edited(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    """Turn the standby or the backups off or on, or scale."""
    match rng.choice(("standby", "standby", "backups", "scale")):
        case "standby":
            return replace(spec, standby_ns=0 if spec.standby_ns else INTERVAL_NS)
        case "backups" if spec.name.startswith("app"):
            return replace(spec, backup=None, backup_database="") if spec.backup else _with_backups(rng, spec)
        case _:
            counts = {0, 1} if _is_database(spec) else {0, 1, 2}
            replicas = rng.choice(sorted(counts - {spec.mode.replicas}))
            return replace(spec, mode=replace(spec.mode, replicas=replicas))


def volumes_of(spec: ServiceSpec) -> list[str]:
    return [each.source for each in spec.task.container.mounts]


def outline(spec: ServiceSpec) -> str:
    options = ("standby" if spec.standby_ns else "", spec.backup and spec.backup.cron, spec.backup_database)
    return " ".join(filter(None, (spec.name, f"x{spec.mode.replicas}", *volumes_of(spec), *options)))
