"""One-off tasks can have Docker's names, which hide no service and no task in DNS."""

import pytest

from agent.dns.codec import wire_name
from agent.dns.feed import OwnNames, Resolver, ResolverNetwork
from agent.dns.view import DnsView
from agent.dns.zone import Zone
from covey.errors import InvalidArgument
from covey.model.names import service_dns_name, task_dns_name
from covey.model.networks.tables import EndpointRow, NetworkTable, ServiceRow
from covey.model.objects import Task
from covey.model.one_offs import as_one_off
from covey.model.specs import ContainerSpec, ServiceSpec, TaskSpec
from covey.model.states import EndpointState
from covey.validation.validate import check_service


def zone_with(name: str, digit: str) -> Zone:
    task = Task(digit * 25, service_id=f"s{digit}", slot=1)
    endpoint = EndpointRow(
        endpoint_id=digit,
        addresses=(f"10.0.0.{digit}",),
        state=EndpointState.ACTIVE,
        task_id=task.id,
        task_name=task_dns_name(ServiceSpec(name), task),
        service_id=task.service_id,
    )
    service = ServiceRow(service_id=task.service_id, name=service_dns_name(name, task.service_id))
    zone = Zone()
    assert zone.set_table(NetworkTable(endpoints=(endpoint,), services=(service,))) == ()
    return zone


def resolved(name: str) -> list[str]:
    """Look up the name of a container on the first network. The second one has the service `web`."""
    zones = {"front": zone_with(name, "1"), "back": zone_with("web", "2")}
    view = DnsView(Resolver("t", "/ns", tuple(ResolverNetwork(each, each) for each in zones)), zones)
    found = view.lookup(wire_name(name))
    return [str(each) for each in found.addresses] if found else []


@pytest.mark.parametrize(
    "name", ["web.", "Tasks.web", "web.back", "tasks.web.back", f"web.1.{'2' * 25}", f"web.1.{'2' * 25}.back"]
)
def test_a_service_keeps_its_names(name: str) -> None:
    assert resolved(name) == ["10.0.0.2"]


def test_other_names_resolve_if_dns_allows_them() -> None:
    assert resolved("db.example") == ["10.0.0.1"]
    zone_with("a" * 72, "1")


@pytest.mark.parametrize("name", ["db.example", "a" * 253, "db_"])
def test_only_one_off_tasks_have_such_names(name: str) -> None:
    spec = ServiceSpec(name, task=TaskSpec(ContainerSpec("app")))
    check_service(as_one_off(spec))
    for refused in (spec, as_one_off(ServiceSpec(f".{name}", task=spec.task))):
        with pytest.raises(InvalidArgument, match="not a valid name"):
            check_service(refused)


def test_its_own_names_give_a_container_its_own_address() -> None:
    def lookup(name: str) -> list[str]:
        return [str(each) for each in view.lookup(wire_name(name)).addresses]

    own = OwnNames("s1", ("App-1", "app", "proxied", "a" * 72), ("10.0.0.1",))
    zones = {"front": zone_with("proxied", "9"), "back": Zone()}
    view = DnsView(
        Resolver("t", "/ns", (ResolverNetwork("front"), ResolverNetwork("back", "back", own))), zones
    )
    assert lookup("app") == ["10.0.0.1"], "even before the table has it"
    rows = (
        ServiceRow(service_id=f"s{n}", name=f"app-{n}", aliases=("app",), virtual_ips=(f"10.0.1.{n}",))
        for n in "12"
    )
    zones["back"].set_table(NetworkTable(services=tuple(rows)))
    assert lookup("app-1") == lookup("app-1.back") == ["10.0.0.1"]
    assert lookup("app") == ["10.0.0.1", "10.0.1.2"], "replicas still find each other"
    assert (lookup("app-2"), lookup("proxied")) == (["10.0.1.2"], ["10.0.0.9"])
