"""A task is prepared without its fixed address, and uses that only while it holds it."""

import pytest
from msgspec.structs import replace

from agent.network.desired.macvlan import default_route_attachment
from agent.tasks.assignment_cache import AssignmentCache
from agent.tasks.events import AssignmentsReceived, AttachNetwork, DetachNetwork
from covey.model.assignments import AssignmentSet
from covey.model.networks.addressing import number_of
from covey.model.objects import Endpoint, Network, Revision, Task
from covey.model.specs import NetworkSpec
from covey.model.states import TaskState
from covey.parse.addresses import attachment
from tests.support.agents.task_host import TaskHost, endpoint, full, revision, task
from tests.support.planners.data_cluster import mount, with_mounts


def on_networks(*networks: str) -> Revision:
    spec = revision().spec
    return replace(
        revision(), spec=replace(spec, task=replace(spec.task, networks=tuple(map(attachment, networks))))
    )


FIXED = on_networks("name=net,ip=10.0.0.9")


def assign(host: TaskHost, *tasks: Task, holder: str = "", of: Revision = FIXED) -> None:
    message = full(*tasks, revisions=[of])
    endpoints = (
        replace(endpoint(each.id, 9), number=number_of("10.0.0.9"), standby=each.id != holder)
        for each in tasks
    )
    host.step(
        AssignmentsReceived(replace(message, changed=replace(message.changed, endpoints=tuple(endpoints))))
    )


def standby(host: TaskHost, id: str) -> list[bool]:
    built = (each for each in host.effects if isinstance(each, AttachNetwork) and each.task_id == id)
    return [each.sandbox.attachments[0].endpoint.standby for each in built]


def test_a_task_starts_once_it_has_the_address_and_gives_it_up_before_it_stops() -> None:
    host = TaskHost()
    assign(host, task("t1"))
    host.run()
    host.tick(10_000)
    assert (host.reports[-1].status.state, host.pending) == (TaskState.READY, {})
    assign(host, task("t1"), holder="t1")
    host.run()
    assert (host.starts, standby(host, "t1")) == (["t1"], [True, False])
    assign(host, task("t1", TaskState.SHUTDOWN))
    assert standby(host, "t1") == [True, False, True]


def test_the_next_task_on_a_node_waits_until_the_last_ones_network_is_gone() -> None:
    host = TaskHost()
    assign(host, task("t1", TaskState.READY), task("t2"), holder="t1")
    host.run()
    assign(host, task("t1", TaskState.SHUTDOWN), task("t2"), holder="t2")
    while not isinstance(host.pending["t1"], DetachNetwork):
        host.finish("t1")
    assert standby(host, "t2") == [True]
    host.finish("t1")
    assert standby(host, "t2") == [True, False]


def test_a_member_is_prepared_once_the_last_task_has_released_their_address() -> None:
    host, plain = TaskHost(), on_networks("net")
    member = replace(plain, spec=with_mounts(plain.spec, mount("data-{{.Task.Slot}}")))
    assign(host, task("t1", TaskState.READY), holder="t1", of=member)
    host.run()
    assign(host, task("t1", TaskState.SHUTDOWN), task("t2", TaskState.READY), holder="t2", of=member)
    while "t2" in host.pending:
        host.finish("t2")
    assert standby(host, "t2") == []
    host.run()
    assert standby(host, "t2") == [False]


@pytest.mark.parametrize(
    ("networks", "expected"),
    [
        ("overlay lan1 lan2", "lan1"),
        ("lan1 name=lan2,gw-priority=1", "lan2"),
        ("lan1 name=overlay,gw-priority=1", None),
        ("name=lan1,gw-priority=-1 overlay", None),
        ("name=lan1,gw-priority=-1", "lan1"),
        ("lan1 name=internal,gw-priority=1", "lan1"),
        ("bridge lan1", "lan1"),
        ("name=bridge,gw-priority=1 lan1", None),
    ],
)
def test_the_highest_priority_has_the_default_route(networks: str, expected: str | None) -> None:
    wanted, cache = on_networks(*networks.split()), AssignmentCache()
    ids = [each.target for each in wanted.spec.task.networks if each.target != "bridge"]
    specs = {
        id: NetworkSpec(driver="macvlan" if "lan" in id else "overlay", internal=id == "internal")
        for id in ids
    }
    endpoints = tuple(Endpoint(id=id, network_id=id, task_id="t1") for id in ids)
    cache.load(
        AssignmentSet(networks=tuple(Network(id=id, spec=specs[id]) for id in ids), endpoints=endpoints)
    )
    chosen = default_route_attachment(cache.sandbox(task("t1"), wanted))
    assert (chosen and chosen.network.id) == expected
