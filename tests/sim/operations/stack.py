"""The services of a run, and the edits that people make to them, in the stack file or with `service update`."""

from collections.abc import Callable
from random import Random

from msgspec.structs import replace

from covey.model.specs import (
    FOREVER_NS,
    Autoscale,
    BackupPolicy,
    Canary,
    ContainerSpec,
    Dependency,
    EndpointSpec,
    ErrorLimit,
    FileReference,
    HttpRoute,
    Mount,
    NetworkAttachmentSpec,
    Placement,
    PortConfig,
    RestartPolicy,
    Retention,
    Schedule,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
    UpdateConfig,
)
from covey.model.stacks import NAMESPACE_LABEL
from covey.model.states import (
    DependencyCondition,
    FailureAction,
    MountKind,
    Overlap,
    ServiceModeKind,
    UpdateOrder,
)
from tests.sim.host import OPEN_PORTS

STACK, SECRET = "shop", "password"
LOGINS = ("staff", "guests")
NETWORKS = ("net-a", "net-b")
LAN = "net-lan"
SUBNETS = {LAN: "10.98.0.0/24", "net-fixed": "10.99.0.0/24"}
"""The networks of the runs with fixed addresses."""
NO_NODE = "node.hostname==nowhere"
REPLICAS_MAX = 5
CONNECTIONS = 600  # the target of autoscaling, for each task
WINDOW_MS = 4_000
TIME_LIMIT_MS = 7_000
BAD_IMAGES = ("crash", "absent")
FAULTY_IMAGES = ("late-crash", "errors")

_MS = 1_000_000
_S = 1_000 * _MS
_STACKS = (
    ("api",),
    ("api",),
    ("api", "web"),
    ("api", "web", "migrate"),
    ("api", "db"),
    ("api", "report"),
    ("api", "probe", "sweep"),
    ("db", "report"),
    ("db",),
    ("report", "sweep"),
)
_FIXED_STACKS = (("dns",), ("dns", "dhcp"), ("dns", "db"))
_MODES = {
    "probe": ServiceModeKind.GLOBAL,
    "migrate": ServiceModeKind.REPLICATED_JOB,
    "report": ServiceModeKind.REPLICATED_JOB,
    "sweep": ServiceModeKind.GLOBAL_JOB,
}
_FIRST_PORT = {"api": 8000, "web": 9000}

Edit = Callable[[Random, ServiceSpec], ServiceSpec]


def image_of(spec: ServiceSpec) -> str:
    """Return the image. Each version of a service has its own."""
    return spec.task.container.image


def is_bad(spec: ServiceSpec) -> bool:
    """Whether the tasks of a spec cannot run."""
    return image_of(spec).startswith(BAD_IMAGES) or NO_NODE in spec.task.placement.constraints


def is_faulty(spec: ServiceSpec) -> bool:
    """Whether the tasks of a spec pass their rollout, and then let requests fail."""
    return image_of(spec).startswith(FAULTY_IMAGES)


def has_closed_route(spec: ServiceSpec) -> bool:
    """Whether a route leads to a port on which no image listens."""
    return any(route.target_port not in OPEN_PORTS for route in spec.endpoint.routes)


def volume_of(spec: ServiceSpec) -> str:
    """Return the named volume of a spec, if it has one."""
    return next((mount.source for mount in spec.task.container.mounts), "")


def with_container(spec: ServiceSpec, **fields: object) -> ServiceSpec:
    """Return a spec with other settings of its container."""
    return replace(spec, task=replace(spec.task, container=replace(spec.task.container, **fields)))


def with_constraints(spec: ServiceSpec, *constraints: str) -> ServiceSpec:
    """Return a spec with these constraints only."""
    placement = replace(spec.task.placement, constraints=constraints)
    return replace(spec, task=replace(spec.task, placement=placement))


def may_fix_address(spec: ServiceSpec) -> bool:
    """Whether a service is of a stack with fixed addresses."""
    return _role(spec) in ("dns", "dhcp") or any(each.target in SUBNETS for each in spec.task.networks)


def _role(spec: ServiceSpec) -> str:
    return spec.name.removeprefix(f"{STACK}_")


# --- the first version ---


def draw_stack(rng: Random) -> dict[str, ServiceSpec]:
    """Draw the stack file of a run. It has few services, so that many commands meet at each."""
    roles = rng.choice(_STACKS)
    return {f"{STACK}_{role}": _service(rng, role, roles) for role in roles}


def draw_app(rng: Random) -> dict[str, ServiceSpec]:
    """Draw an application with a migration. It has no canaries, and rolls back if an update fails."""
    roles = ("api", "web", "migrate")
    api, web, migrate = (replace(_service(rng, role, roles), canary=None) for role in roles)
    web = replace(web, update=replace(web.update, failure_action=FailureAction.ROLLBACK))
    return {each.name: each for each in (api, web, migrate)}


def draw_shop(rng: Random) -> dict[str, ServiceSpec]:
    """Draw an application with a database, whose proxy has a limit on errors."""
    file, db = draw_app(rng), replace(_service(rng, "db", ()), backup=None)
    api, web = file[f"{STACK}_api"], file[f"{STACK}_web"]
    one = ServiceMode(replicas=1)
    api = replace(
        api,
        mode=one,
        autoscale=None,
        depends_on=(Dependency(db.name),),
        task=replace(api.task, restart=RestartPolicy(delay_ns=4 * _S)),
        update=replace(api.update, start_deadline_ns=60 * _S),
        rollback=replace(api.rollback, start_deadline_ns=60 * _S),
    )
    routed = replace(web.endpoint, routes=(HttpRoute("shop.test", target_port=80),))
    web = replace(web, mode=one, autoscale=None, endpoint=routed, error_limit=ErrorLimit(5, 30 * _S))
    return file | {each.name: each for each in (db, api, web)}


def draw_pair(rng: Random, *, fixed: bool) -> dict[str, ServiceSpec]:
    """Draw a sidecar and its owner. Either may have data, and the owner a `fixed` address."""
    roles = rng.choice((("vpn", "db"), ("vpn", "db"), ("db", "tap"), ("vpn", "tap")))
    owner, sidecar = (_service(rng, role, roles) for role in roles)
    task = replace(with_container(sidecar, hostname="").task, networks=(), network_of=owner.name)
    return {
        owner.name: fixed_address(rng, owner) if fixed else owner,
        sidecar.name: replace(sidecar, task=task, depends_on=(Dependency(owner.name),)),
    }


def draw_fixed_stack(rng: Random) -> dict[str, ServiceSpec]:
    """Draw a stack whose services have fixed addresses."""
    roles = rng.choice(_FIXED_STACKS)
    return {f"{STACK}_{role}": fixed_address(rng, _service(rng, role, roles)) for role in roles}


def _service(rng: Random, role: str, roles: tuple[str, ...]) -> ServiceSpec:
    name, kind = f"{STACK}_{role}", _MODES.get(role, ServiceModeKind.REPLICATED)
    secrets = (
        (FileReference(SECRET, SECRET, env="PASSWORD" if role in ("db", "report") else ""),)
        if rng.random() < 0.6
        else ()
    )
    spec = ServiceSpec(
        name=name,
        labels={NAMESPACE_LABEL: STACK},
        mode=ServiceMode(kind, total_completions=int(kind is ServiceModeKind.REPLICATED_JOB)),
        task=TaskSpec(
            container=ContainerSpec(stop_grace_ns=_S, secrets=secrets, hostname=rng.choice(("", "", name))),
            restart=RestartPolicy(delay_ns=500 * _MS),
            networks=(NetworkAttachmentSpec(NETWORKS[0]),),
        ),
        endpoint=EndpointSpec(drain_ns=300 * _MS),
    )
    spec = good_image(rng, spec)
    if role == "db" or (role == "report" and rng.random() < 0.7):
        spec = with_container(spec, mounts=(Mount(MountKind.VOLUME, f"{role}-data", "/data"),))
        spec = replace(spec, task=replace(spec.task, placement=Placement(data_wait_ns=FOREVER_NS)))
    if role == "db":
        keep = rng.choice((Retention(last=1), Retention(last=2), Retention(last=2), Retention(daily=7)))
        spec = replace(spec, backup=BackupPolicy(f"*/{rng.choice((3, 4, 10))} * * * * *", keep=keep))
    if role in ("report", "sweep"):
        spec = replace(spec, schedule=Schedule("*/5 * * * * *", overlap=rng.choice(tuple(Overlap))))
    if not kind.job:
        spec = update_options(rng, spec)
    if role in _FIRST_PORT:
        for edit in (replicas, endpoint, canary, *(autoscale,) * (rng.random() < 0.3)):
            spec = edit(rng, spec)
    if role == "web":
        migrated = Dependency(f"{STACK}_migrate", DependencyCondition.SERVICE_COMPLETED_SUCCESSFULLY)
        spec = replace(spec, depends_on=(Dependency(f"{STACK}_api"), *(migrated,) * ("migrate" in roles)))
    return spec


# --- edits ---


def good_image(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    kind = "job" if spec.mode.kind.job else rng.choice(("good", "healthy", "healthy", "with-volume"))
    return with_container(spec, image=f"{kind}:{rng.getrandbits(32):08x}")


def bad_image(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    return with_container(spec, image=f"{rng.choice(BAD_IMAGES)}:{rng.getrandbits(32):08x}")


def hanging_image(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    """Give a job an image that never exits."""
    return with_container(spec, image=f"good:{rng.getrandbits(32):08x}")


def time_limit(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    return replace(spec, time_limit_ns=0 if spec.time_limit_ns else TIME_LIMIT_MS * _MS)


def update_options(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    config = UpdateConfig(
        parallelism=rng.choice((0, 1, 1, 2)),
        failure_action=rng.choice((FailureAction.PAUSE, FailureAction.ROLLBACK)),
        monitor_ns=1_500 * _MS,
        order=UpdateOrder.STOP_FIRST
        if volume_of(spec) or _role(spec) in ("vpn", "tap") or may_fix_address(spec)
        else rng.choice(tuple(UpdateOrder)),
        start_deadline_ns=20 * _S,
    )
    return replace(spec, update=config, rollback=replace(config, failure_action=FailureAction.PAUSE))


def replicas(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    return replace(spec, mode=replace(spec.mode, replicas=rng.choice((1, 2, 2, 2, 3, 4))))


def endpoint(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    """Draw the ports and routes."""
    role, target = _role(spec), rng.choice((80, 8000))
    port = PortConfig(target_port=target, published_port=_FIRST_PORT[role] + rng.randrange(2))
    route = HttpRoute(
        f"{role}{rng.randrange(2)}.test", target_port=target, sticky_cookie="id" * (target != 80)
    )
    ports, routes = (port,) * (rng.random() < 0.7), (route,) * (rng.random() < 0.5)
    return replace(spec, endpoint=replace(spec.endpoint, ports=ports, routes=routes))


def access(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    """Draw who may connect."""
    lists = (
        (),
        (),
        ("192.0.2.7/32",),
        ("192.0.2.0/24",),
        ("2001:db8::/32",),
        ("192.0.2.0/24", "2001:db8::/32"),
    )
    limits = {"allow_from": rng.choice(lists), "route_login": rng.choice(("", "", *LOGINS))}
    return replace(spec, endpoint=replace(spec.endpoint, **limits))


def network(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    """Draw the network, and an alias there."""
    aliases = rng.choice(((), (f"{_role(spec)}-{rng.randrange(2)}",)))
    attached = NetworkAttachmentSpec(rng.choice(NETWORKS), aliases)
    return replace(spec, task=replace(spec.task, networks=(attached,)))


def fixed_address(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    """Draw a network, and mostly one of a few addresses there, which others want or are given too."""
    target = rng.choice(sorted(SUBNETS))
    address = SUBNETS[target].replace("0/24", str(rng.randint(2, 4))) if rng.random() < 0.9 else ""
    return replace(spec, task=replace(spec.task, networks=(NetworkAttachmentSpec(target, (), address),)))


def canary(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    preview = rng.choice(("", f"{_role(spec)}-next"))
    settings = Canary(rng.choice((0, 1, 2)), preview, rng.choice((0, 0, 0, 4 * _S)))
    return replace(spec, canary=settings if rng.random() < 0.8 else None)


def autoscale(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    """Turn autoscaling on, or off. A stack file then loses its `replicas`, which makes them 1."""
    if spec.autoscale is not None:
        return replace(spec, autoscale=None)
    settings = Autoscale(1, REPLICAS_MAX, connections=CONNECTIONS, window_ns=WINDOW_MS * _MS, warmup_ns=0)
    return replace(spec, autoscale=settings, mode=replace(spec.mode, replicas=min(spec.mode.replicas, 1)))


def constraint(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    """Add a constraint that no node meets, or mend that."""
    return with_constraints(spec, *(() if spec.task.placement.constraints else (NO_NODE,)))


def edited(rng: Random, spec: ServiceSpec) -> ServiceSpec:
    """Return a spec with a few random edits. Most have a new image."""
    chances: dict[Edit, float] = {good_image: 0.7, bad_image: 0.1}
    if _role(spec) in _FIRST_PORT:
        chances |= {replicas: 0.25, endpoint: 0.25, network: 0.15, access: 0.3, canary: 0.1, autoscale: 0.15}
    if may_fix_address(spec):
        chances[fixed_address] = 0.3
    if not spec.mode.kind.job:
        chances[update_options] = 0.1
    if spec.schedule is not None:
        chances |= {hanging_image: 0.1, time_limit: 0.2}
    if spec.schedule is not None and not volume_of(spec):  # a constraint would be the word to leave the data
        chances[constraint] = 0.4
    for edit, chance in chances.items():
        if rng.random() < chance:
            spec = edit(rng, spec)
    return spec
