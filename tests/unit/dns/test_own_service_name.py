"""In a service of one replica, its names lead the task to itself until it is healthy."""

import msgspec
import pytest
from msgspec.structs import replace

from agent.dns.codec import wire_name
from agent.dns.view import DnsView
from agent.dns.zone import Zone
from agent.tasks.events import AssignmentsReceived, CreateContainer
from covey.model.networks.tables import EndpointRow, NetworkTable, ServiceRow
from covey.model.specs import ServiceMode
from covey.model.states import EndpointMode, EndpointState, ServiceModeKind
from tests.support.agents.task_host import TaskHost, full, revision, task

OWN, OLD, VIRTUAL, OTHER = "10.0.0.2", "10.0.0.3", "10.0.1.1", "10.0.1.2"
ONE = ServiceMode(replicas=1)


def view_of(mode: ServiceMode, state: EndpointState, endpoints: EndpointMode = EndpointMode.VIP) -> DnsView:
    """The names for a new task of `web`, beside which the old one still serves."""
    host = TaskHost()
    wanted = replace(revision(), spec=replace(revision().spec, mode=mode))
    host.step(AssignmentsReceived(full(task("t"), revisions=(wanted,))))
    host.run()
    (create,) = (each for each in host.effects if isinstance(each, CreateContainer))
    rows = (
        EndpointRow("new", addresses=(OWN,), state=state, task_id="t", service_id="web"),
        EndpointRow("old", addresses=(OLD,), state=EndpointState.ACTIVE, task_id="o", service_id="web"),
    )
    services = (
        ServiceRow("web", "web", aliases=("app", "db", "shared"), mode=endpoints, virtual_ips=(VIRTUAL,)),
        ServiceRow("db", "db", aliases=("shared",), virtual_ips=(OTHER,)),
    )
    (zone := Zone()).set_table(NetworkTable("net", endpoints=rows, services=services))
    return DnsView(create.resolver, {"net": zone})


def lookup(view: DnsView, name: str) -> list[str]:
    return sorted(str(each) for each in view.lookup(wire_name(name)).addresses)


@pytest.mark.parametrize("name", ["web", "app", "web.front", "app.front"])
def test_the_name_leads_to_the_task_itself_until_it_is_healthy(name: str) -> None:
    assert lookup(view_of(ONE, EndpointState.JOINING), name) == [OWN]
    assert lookup(view_of(ONE, EndpointState.JOINING, EndpointMode.DNSRR), name) == [OWN]
    assert lookup(view_of(ONE, EndpointState.ACTIVE), name) == [VIRTUAL]


def test_other_names_are_as_for_everybody() -> None:
    view = view_of(ONE, EndpointState.JOINING)
    assert [lookup(view, name) for name in ("db", "shared", "tasks.web")] == [
        [OTHER],
        [VIRTUAL, OTHER],
        [OLD],
    ]
    assert view.lookup(wire_name("example.test")) is None


@pytest.mark.parametrize("mode", [ServiceMode(replicas=2), ServiceMode(ServiceModeKind.GLOBAL)])
def test_a_member_among_others_finds_those(mode: ServiceMode) -> None:
    assert lookup(view_of(mode, EndpointState.JOINING), "web") == [VIRTUAL]


def test_the_server_of_the_last_release_gets_nothing_that_it_would_refuse_or_answer() -> None:
    (network,) = view_of(ONE, EndpointState.JOINING).resolver.networks
    assert msgspec.to_builtins(network.own) == {"service_id": "web", "names": (), "addresses": (OWN,)}
