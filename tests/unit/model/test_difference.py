"""Tests the differences between two specs, which are named like the flags of the command."""

from msgspec.structs import replace

from cli.spec.apply_options import update_spec
from covey.model.difference import FieldChange, changes, flat
from covey.model.specs import (
    ContainerSpec,
    Dependency,
    DnsConfig,
    GenericResource,
    HealthCheck,
    Mount,
    NetworkAttachmentSpec,
    Placement,
    PortConfig,
    RegistryAuth,
    ResourceRequirements,
    Resources,
    ServiceMode,
    ServiceSpec,
    SpreadPreference,
    TaskSpec,
    TmpfsOptions,
    Ulimit,
)
from covey.model.states import DependencyCondition, MountKind, Protocol, PublishMode, ServiceModeKind

WEB = ServiceSpec(name="web", task=TaskSpec(container=ContainerSpec(image="demo/web:1")))


def of_container(**fields: object) -> ServiceSpec:
    container = replace(WEB.task.container, **fields)
    return replace(WEB, task=replace(WEB.task, container=container))


def said(before: ServiceSpec, after: ServiceSpec, **names: str) -> list[tuple[str, str, str]]:
    return [(c.path, c.before, c.after) for c in changes(before, after, names)]


def test_equal_specs_have_no_difference() -> None:
    assert changes(WEB, WEB) == []


def test_a_new_image_is_one_change_and_a_moved_tag_shows_its_digest() -> None:
    one, two = (
        of_container(image_digest="sha256:1"),
        of_container(image="demo/web:2", image_digest="sha256:2"),
    )
    assert said(one, two) == [("image", "demo/web:1", "demo/web:2")]
    moved = of_container(image_digest="sha256:3")
    assert said(one, moved) == [("image-digest", "sha256:1", "sha256:3")]


def test_variables_and_labels_are_listed_one_by_one() -> None:
    before, after = of_container(env=("A=1", "B=2", "C=")), of_container(env=("A=1", "B=3", "D=4"))
    assert said(before, after) == [("env B", "2", "3"), ("env D", "", "4"), ("env C", '""', "")]
    assert said(WEB, replace(WEB, labels={"team": "a", "flag": ""})) == [
        ("label team", "", "a"),
        ("label flag", "", '""'),
    ]


def test_amounts_are_shown_as_users_write_them() -> None:
    resources = ResourceRequirements(
        limits=Resources(nano_cpus=500_000_000, memory_bytes=64 << 20),
        reservations=Resources(generic=(GenericResource("gpu", count=2),)),
    )
    after = replace(WEB, task=replace(WEB.task, resources=resources))
    assert said(WEB, after) == [
        ("limit-cpu", "", "0.5"),
        ("limit-memory", "", "64m"),
        ("generic-resource gpu", "", "2"),
    ]
    assert said(WEB, of_container(stop_grace_ns=90_000_000_000)) == [("stop-grace-period", "10s", "1m30s")]


def test_dependencies_have_the_words_of_compose() -> None:
    before = replace(WEB, depends_on=(Dependency("db"), Dependency("cache")))
    after = replace(WEB, depends_on=(Dependency("db", DependencyCondition.SERVICE_HEALTHY),))
    assert said(before, after) == [
        ("depends-on db", "service_started", "service_healthy"),
        ("depends-on cache", "service_started", ""),
    ]


def test_a_change_of_credentials_does_not_show_them() -> None:
    one, two = (
        of_container(registry_auth=RegistryAuth("u", password)) for password in ("secret1", "secret2")
    )
    for before, after in ((WEB, one), (one, two), (two, WEB)):
        (change,) = changes(before, after)
        assert change.path == "with-registry-auth"
        assert "secret" not in str(change)
    assert said(WEB, one) == [("with-registry-auth", "", "(hidden)")]
    assert said(one, two) == [("with-registry-auth", "(hidden)", "(hidden), others")]


def test_the_password_of_a_volume_is_not_shown() -> None:
    def share(password: str) -> ServiceSpec:
        options = {
            "type": "cifs",
            "device": "//files/x",
            "o": f"username=me,secret={password},password2={password},ro",
        }
        mount = Mount(MountKind.VOLUME, "x", "/x", volume_options=options)
        return replace(WEB, task=replace(WEB.task, container=replace(WEB.task.container, mounts=(mount,))))

    (added,) = said(WEB, share("one,,more"))
    assert added[2] == "volume x type=cifs device=//files/x o=(hidden)"
    assert said(share("one"), share("two")) == [("mount /x", "(hidden)", "(hidden), others")]


def test_entries_of_lists_are_described() -> None:
    after = of_container(
        mounts=(
            Mount(MountKind.VOLUME, "data", "/data", read_only=True),
            Mount(MountKind.TMPFS, target="/tmp", tmpfs=TmpfsOptions(1 << 20)),
        ),
        ulimits=(Ulimit("nofile", 1024, 4096),),
        command=("sh", "-c", "echo a b"),
        dns=DnsConfig(nameservers=("192.0.2.1", "192.0.2.2")),
        health=HealthCheck(("CMD-SHELL", "curl -f localhost"), interval_ns=5_000_000_000),
    )
    assert said(WEB, after) == [
        ("entrypoint", "", "sh -c 'echo a b'"),
        ("mount /data", "", "volume data read-only"),
        ("mount /tmp", "", "tmpfs size 1m mode 1777"),
        ("ulimit nofile", "", "1024:4096"),
        ("dns", "", "192.0.2.1, 192.0.2.2"),
        ("health-cmd", "", "curl -f localhost"),
        ("health-interval", "", "5s"),
    ]
    off = of_container(health=HealthCheck(("NONE",)))
    assert said(WEB, off) == [("health-cmd", "", "(no check)")]


def test_ports_networks_and_placement() -> None:
    ports = (
        PortConfig(target_port=80, published_port=8080),
        PortConfig(target_port=80, published_port=8081),
        PortConfig(protocol=Protocol.UDP, target_port=53, publish_mode=PublishMode.HOST),
    )
    after = replace(
        WEB,
        endpoint=replace(WEB.endpoint, ports=ports, drain_ns=0),
        task=replace(
            WEB.task,
            networks=(NetworkAttachmentSpec("n" * 25, ("a", "b")),),
            placement=Placement(
                ("node.role==worker",), (SpreadPreference("node.labels.a"), SpreadPreference("node.labels.b"))
            ),
        ),
    )
    assert said(WEB, after, **{"n" * 25: "front"}) == [
        ("constraint", "", "node.role==worker"),
        ("placement-pref", "", "spread=node.labels.a, spread=node.labels.b"),
        ("network front", "", "as a, b"),
        ("publish 80/tcp", "", "8080 on every node, 8081 on every node"),
        ("publish 53/udp", "", "any port on nodes with a task"),
        ("drain-time", "5s", "0s"),
    ]


def test_the_replicas_of_a_job_are_its_completions() -> None:
    job = replace(WEB, mode=ServiceMode(ServiceModeKind.REPLICATED_JOB, total_completions=5))
    assert said(job, replace(job, mode=replace(job.mode, total_completions=6, max_concurrent=2))) == [
        ("replicas", "5", "6"),
        ("max-concurrent", "", "2"),
    ]
    assert said(WEB, replace(WEB, mode=ServiceMode(replicas=0))) == [("replicas", "1", "0")]


def test_no_field_is_left_out() -> None:
    after = update_spec(WEB, {"no_new_privileges": True, "oom_score_adj": 5})
    assert said(WEB, after) == [("no-new-privileges", "false", "true"), ("oom-score-adj", "0", "5")]
    assert flat(WEB)["name"] == "web"
    assert FieldChange() == FieldChange("", "", "")
