from typing import Any

import click
import msgspec
import pytest
from msgspec.structs import replace

from cli.commands.service.create_update import LEFT_TO_US, create, update
from cli.spec.apply_options import (
    create_spec,
    missing_removals,
    parse_scale_argument,
    update_node_spec,
    update_spec,
)
from cli.spec.fields import LISTS, MAPS, SCALARS
from covey.errors import InvalidArgument, NotFound
from covey.model.services.replicas import scale_spec
from covey.model.specs import (
    ContainerSpec,
    DnsConfig,
    GenericResource,
    HealthCheck,
    LogConfig,
    NetworkAttachmentSpec,
    NodeSpec,
    PortConfig,
    ServiceMode,
    ServiceSpec,
    SpreadPreference,
    TaskSpec,
)
from covey.model.states import Availability, EndpointMode, Protocol, ServiceModeKind
from covey.parse import mounts, ports


@pytest.mark.parametrize("command", [create, update])
def test_every_flag_sets_the_field_with_its_label_or_has_code_of_its_own(command: click.Command) -> None:
    with_code = {"publish", "cap_add", "cap_drop", "security_opt", "log_driver", "log_opt", "no_healthcheck"}
    with_code |= {"backup", "backup_command", "backup_database", "update_max_errors", "standby"}
    with_code |= {"data_wait", "linger", "autoscale", "schedule", "update_canary", "place", "time_limit"}
    with_code |= {"allow_from", "route_login", "drain_time", "volume_sharing", "unhealthy_action"}
    flags = (
        {param.name or "" for param in command.params if param.expose_value}
        - with_code
        - {*LEFT_TO_US, "service"}
    )
    unknown = {flag.removesuffix("_add").removesuffix("_rm") for flag in flags} - {*SCALARS, *MAPS, *LISTS}
    assert unknown <= with_code, "give the field the flag's name as label, in covey/model/specs.py"
    assert not {*SCALARS, *MAPS, *LISTS} & {*with_code, *LEFT_TO_US}


def test_without_options_a_service_has_the_defaults() -> None:
    assert create_spec({}) == ServiceSpec()


def test_a_new_service() -> None:
    spec = create_spec(
        {
            "name": "web",
            "image": "nginx:1",
            "replicas": 3,
            "env": ("A=1", "B=2", "A=3"),
            "publish": ports.publish("8080-8081:80-81"),
            "mount": (mounts.mount("source=d,target=/d"),),
            "label": (("team", "x"),),
            "dns": ("10.0.0.1",),
            "cap_drop": ("ALL",),
            "cap_add": ("cap_net_admin",),
            "network": (NetworkAttachmentSpec("net1"),),
            "limit_memory": 64 << 20,
            "update_delay": 5,
        }
    )
    container = spec.task.container
    assert (spec.name, spec.mode.replicas, spec.labels, spec.update.delay_ns) == ("web", 3, {"team": "x"}, 5)
    assert container.env == ("B=2", "A=3") or container.env == ("A=3", "B=2")
    assert [port.published_port for port in spec.endpoint.ports] == [8080, 8081]
    assert container.dns == DnsConfig(nameservers=("10.0.0.1",))
    assert (container.capability_add, container.capability_drop) == (("NET_ADMIN",), ("ALL",))
    assert spec.task.resources.limits.memory_bytes == 64 << 20


BASE = create_spec(
    {
        "name": "web",
        "image": "nginx:1",
        "env": ("A=1", "B=2"),
        "publish": (*ports.publish("8080:80"), *ports.publish("8080:80/udp")),
        "label": (("a", "1"), ("b", "2")),
        "constraint": ("node.role == worker",),
        "placement_pref": (SpreadPreference("node.labels.zone"),),
    }
)


def test_an_update_changes_only_the_given_options() -> None:
    assert update_spec(BASE, {}) == BASE
    assert update_spec(BASE, {"replicas": 5}) == msgspec.structs.replace(BASE, mode=ServiceMode(replicas=5))


def test_entries_are_added_replaced_and_removed() -> None:
    spec = update_spec(
        BASE,
        {
            "env_add": ("B=3", "C=4"),
            "env_rm": ("A",),
            "label_add": (("b", "3"),),
            "label_rm": ("a",),
            "publish_rm": ports.publish("80"),
            "publish_add": ports.publish("9090:80"),
            "constraint_rm": ("node.role==worker",),
            "placement_pref_rm": (SpreadPreference("node.labels.zone"),),
        },
    )
    assert spec.task.container.env == ("B=3", "C=4")
    assert spec.labels == {"b": "3"}
    assert {(p.published_port, p.protocol) for p in spec.endpoint.ports} == {
        (9090, Protocol.TCP),
        (8080, Protocol.UDP),
    }
    assert spec.task.placement == TaskSpec().placement


def published(*texts: str) -> tuple[PortConfig, ...]:
    return tuple(port for text in texts for port in ports.publish(text))


@pytest.mark.parametrize(
    ("before", "removed", "added", "after"),
    [
        ("8101:80", "", "8102:80", "8101:80 8102:80"),
        ("8101:80 8102:80", "", "8101:80", "8101:80 8102:80"),
        ("80", "", "80", "80"),
        ("80", "", "8101:80", "80 8101:80"),
        ("127.0.0.1:80:80", "", "192.0.2.1:80:80", "127.0.0.1:80:80 192.0.2.1:80:80"),
        ("80:80", "", "127.0.0.1:80:80", "127.0.0.1:80:80"),  # both cannot be open
        ("80:80 81:80", "", "published=80,target=80,mesh=local", "81:80 published=80,target=80,mesh=local"),
        ("8101:80 8102:80 53:80/udp", "80", "", "53:80/udp"),
        ("8101:80 8102:80", "8101:80", "8103:80", "8102:80 8103:80"),
        ("8101-8103:80", "8101-8102:80", "", "8103:80"),
        ("published=8101,target=80,mode=host 8102:80", "target=80,mode=host", "", "8102:80"),
        ("published=8101,target=80,mode=host", "80", "", ""),
    ],
)
def test_a_port_of_the_container_can_be_published_several_times(
    before: str, removed: str, added: str, after: str
) -> None:
    spec = create_spec({"publish": published(*before.split())})
    given = {"publish_rm": published(*removed.split()), "publish_add": published(*added.split())}
    assert not list(missing_removals(spec, given))
    assert update_spec(spec, given).endpoint.ports == published(*after.split())


@pytest.mark.parametrize(
    ("given", "says"),
    [
        ({"env_rm": ("Z",)}, "--env-rm Z: not found; the service has A, B"),
        ({"label_rm": ("z",)}, "--label-rm z: not found; the service has a, b"),
        ({"mount_rm": ("/z",)}, "--mount-rm /z: not found; the service has none"),
        (
            {"constraint_rm": ("node.id==x",)},
            "--constraint-rm node.id == x: not found; the service has node.role == worker",
        ),
        (
            {"publish_rm": published("9999/udp")},
            "--publish-rm 9999/udp: not found; the service has 8080:80/tcp, 8080:80/udp",
        ),
        (
            {"publish_rm": published("8081:80")},
            "--publish-rm 8081:80/tcp: not found; the service has 8080:80/tcp, 8080:80/udp",
        ),
    ],
)
def test_removing_a_missing_entry_changes_nothing_and_gives_a_note(given: dict[str, Any], says: str) -> None:
    assert update_spec(BASE, given) == BASE
    assert list(missing_removals(BASE, given)) == [says]


def test_a_mount_is_removed_by_its_target() -> None:
    spec = create_spec({"mount": (mounts.mount("source=d,target=/d,volume-label=a=b"),)})
    assert update_spec(spec, {"mount_rm": ("/d",)}) == ServiceSpec()
    assert list(missing_removals(spec, {"mount_rm": ("/d",)})) == []


def test_a_host_is_removed_with_or_without_its_address() -> None:
    spec = create_spec({"host": ("db:10.0.0.1", "db:10.0.0.2", "web:10.0.0.3")})
    assert update_spec(spec, {"host_rm": ("db",)}).task.container.hosts == ("web:10.0.0.3",)
    one = {"host_rm": ("db:10.0.0.1",)}
    assert update_spec(spec, one).task.container.hosts == ("db:10.0.0.2", "web:10.0.0.3")
    assert [*missing_removals(spec, {"host_rm": ("db",)}), *missing_removals(spec, one)] == []


def test_a_new_image_clears_the_old_digest() -> None:
    pinned = ServiceSpec(task=TaskSpec(container=ContainerSpec(image="a:1", image_digest="sha256:1")))
    assert update_spec(pinned, {"image": "a:2"}).task.container.image_digest == ""
    assert update_spec(pinned, {"image": "a:1"}).task.container.image_digest == "sha256:1"


def test_a_capability_is_only_in_one_list() -> None:
    spec = update_spec(update_spec(BASE, {"cap_add": ("SYS_TIME",)}), {"cap_drop": ("CAP_SYS_TIME",)})
    assert (spec.task.container.capability_add, spec.task.container.capability_drop) == ((), ("SYS_TIME",))


@pytest.mark.parametrize(
    ("given", "says"),
    [
        ({"mode": ServiceModeKind.GLOBAL, "replicas": 2}, "--replicas 2: a global service"),
        ({"replicas": 10**9}, "the maximum is 100000"),
        ({"mode": ServiceModeKind.GLOBAL_JOB, "replicas": 2}, "--replicas 2: a global-job service"),
        ({"mode": ServiceModeKind.REPLICATED_JOB, "replicas": 0}, "--replicas 0: a job needs"),
        ({"max_concurrent": 2}, "--max-concurrent 2: this is for replicated jobs"),
        (
            {"mode": ServiceModeKind.GLOBAL_JOB, "update_order": 1},
            "--update-order: an update restarts a global-job",
        ),
        (
            {"no_healthcheck": True, "health_retries": 2},
            "--no-healthcheck and --health-retries cannot be combined",
        ),
        (
            {"reserve_cpu": 2_000_000_000, "limit_cpu": 1_000_000_000},
            "--reserve-cpu 2 is more than --limit-cpu 1",
        ),
        ({"limit_memory": 1024}, "--limit-memory 1k: the minimum is 4m"),
        ({"limit_cpu": 1000}, "--limit-cpu 1e-06: the minimum"),
        ({"endpoint_mode": EndpointMode.DNSRR, "publish_add": ports.publish("80:80")}, "mode=host"),
        (
            {"publish_add": (*ports.publish("80:1"), *ports.publish("80:2"))},
            "--publish 80/tcp is given twice",
        ),
        ({"cap_add": ("KILL",), "cap_drop": ("cap_kill",)}, "choose one"),
    ],
)
def test_conflicts_are_refused_before_a_request_is_sent(given: dict[str, Any], says: str) -> None:
    with pytest.raises(InvalidArgument, match=says):
        update_spec(ServiceSpec(), given)


def test_scaling() -> None:
    assert scale_spec(BASE, 7).mode.replicas == 7
    with pytest.raises(InvalidArgument):
        scale_spec(ServiceSpec(mode=ServiceMode(kind=ServiceModeKind.GLOBAL)), 7)
    assert parse_scale_argument("web=3") == ("web", 3)
    for text in ("web", "web=", "=3", "web=-1", "web=x"):
        with pytest.raises(InvalidArgument):
            parse_scale_argument(text)


def test_the_replicas_of_a_job_are_its_completions() -> None:
    job = create_spec({"mode": ServiceModeKind.REPLICATED_JOB, "replicas": 10, "max_concurrent": 2})
    assert job.mode == ServiceMode(ServiceModeKind.REPLICATED_JOB, total_completions=10, max_concurrent=2)
    assert scale_spec(job, 12).mode.total_completions == 12


def test_health_checks_are_disabled_and_enabled() -> None:
    check = ("CMD-SHELL", "true")
    spec = create_spec({"health_cmd": check, "health_interval": 5, "health_retries": 2})
    assert spec.task.container.health == HealthCheck(check, interval_ns=5, retries=2)
    off = update_spec(spec, {"no_healthcheck": True})
    assert off.task.container.health == HealthCheck(("NONE",))
    assert update_spec(off, {"no_healthcheck": False}).task.container.health is None
    assert update_spec(off, {"health_timeout": 7}).task.container.health == HealthCheck(timeout_ns=7)
    assert update_spec(off, {"replicas": 2}).task.container.health == HealthCheck(("NONE",))
    assert create_spec({"health_interval": 0}).task.container.health is None


def test_log_options_add_up_until_there_is_another_driver() -> None:
    spec = create_spec({"name": "web"})
    sized = update_spec(spec, {"log_opt": (("max-size", "5m"),)})
    both = update_spec(sized, {"log_opt": (("max-file", "2"),)})
    assert both.task.container.log == LogConfig(options={"max-size": "5m", "max-file": "2"})
    assert update_spec(both, {"log_driver": "none"}).task.container.log == LogConfig("none")
    assert update_spec(both, {"log_driver": "local"}).task.container.log == LogConfig("local")
    assert update_spec(both, {"log_driver": ""}).task.container.log is None, "the default of each node"


def test_generic_resources_are_reserved_by_kind() -> None:
    spec = create_spec(
        {"generic_resource": (GenericResource("gpu", count=2), GenericResource("ssd", count=1))}
    )
    update = {"generic_resource_add": (GenericResource("gpu", count=3),), "generic_resource_rm": ("ssd",)}
    kept = update_spec(spec, update).task.resources.reservations.generic
    assert kept == (GenericResource("gpu", count=3),)


def test_durations_of_a_service() -> None:
    spec = create_spec({"drain_time": "0s", "update_start_deadline": 3, "rollback_start_deadline": 0})
    assert (spec.endpoint.drain_ns, spec.update.start_deadline_ns, spec.rollback.start_deadline_ns) == (
        0,
        3,
        0,
    )


def test_a_node() -> None:
    spec = update_node_spec(
        NodeSpec(labels={"a": "1"}),
        {"availability": Availability.DRAIN, "label_add": (("b", "2"),), "label_rm": ("a",)},
    )
    assert spec == NodeSpec(labels={"b": "2"}, availability=Availability.DRAIN)
    assert update_node_spec(spec, {"drain_deadline": 7}) == replace(spec, drain_deadline_ns=7)


def test_the_error_for_a_missing_label_names_the_node() -> None:
    with pytest.raises(NotFound, match="--label-rm z: not found; the node has a"):
        update_node_spec(NodeSpec(labels={"a": ""}), {"label_rm": ("z",)})
