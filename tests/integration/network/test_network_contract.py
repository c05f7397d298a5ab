"""The contract of `Networks`, tested with the fake and on the kernel."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest

from agent.network.networks import Attachment, Networks, Sandbox
from covey.errors import FailedPrecondition
from covey.io import netns
from covey.model.networks.tables import NetworkTable
from covey.model.objects import Endpoint, Network
from tests.fakes.fake_networks import FakeNetworks
from tests.support.networks.network_bed import INGRESS, NET, Bed

pytestmark = pytest.mark.root

Script = Callable[[Networks, Bed], Awaitable[None]]


async def attaching_twice_is_attaching_once(networks: Networks, bed: Bed) -> None:
    sandbox = bed.sandbox(bed.hosts[0], "t1")
    path = await networks.attach(sandbox)
    assert path.endswith("/t1")
    assert await networks.attach(sandbox) == path


async def a_task_without_networks_is_on_the_gateway_bridge(networks: Networks, bed: Bed) -> None:
    await networks.attach(Sandbox("t1"))
    await networks.attach(Sandbox("t2", loopback_only=True))
    assert networks.gateway_addresses("t1")[0].startswith("172.")
    assert networks.gateway_addresses("t2") == networks.gateway_addresses("nobody") == ()


async def what_is_unknown_can_be_taken_away(networks: Networks, bed: Bed) -> None:
    await networks.detach("nobody")
    await networks.forget("nothing")


async def who_comes_after_all_stays_when_others_leave(networks: Networks, bed: Bed) -> None:
    await networks.attach(Sandbox("t2"))
    await networks.detach("t1")
    await networks.attach(Sandbox("t1"))
    await networks.detach("t2")
    assert networks.gateway_addresses("t1") != ()
    assert networks.gateway_addresses("t2") == ()


async def tables_may_come_before_and_after_tasks(networks: Networks, bed: Bed) -> None:
    await networks.apply(NetworkTable(NET.id))
    await networks.attach(bed.sandbox(bed.hosts[0], "t1"))
    await networks.learn(NET)
    await networks.apply(NetworkTable(NET.id))
    await networks.forget(NET.id)
    await networks.detach("t1")
    await networks.detach("t1")


async def a_sandbox_that_cannot_be_is_refused_and_harms_nobody(networks: Networks, bed: Bed) -> None:
    unnumbered = Sandbox("t9", (Attachment(Network(id="x"), Endpoint(id="e", addresses=("10.7.0.9",))),))
    with pytest.raises(FailedPrecondition, match="no VNI"):
        await networks.attach(unnumbered)
    sandboxes = [unnumbered, bed.sandbox(bed.hosts[0], "t1")]
    assert await networks.reconcile([NET, INGRESS], [], sandboxes) == frozenset()
    await networks.attach(bed.sandbox(bed.hosts[0], "t2"))


SCRIPTS: list[Script] = [
    attaching_twice_is_attaching_once,
    a_task_without_networks_is_on_the_gateway_bridge,
    what_is_unknown_can_be_taken_away,
    who_comes_after_all_stays_when_others_leave,
    tables_may_come_before_and_after_tasks,
    a_sandbox_that_cannot_be_is_refused_and_harms_nobody,
]


@pytest.mark.parametrize("script", SCRIPTS, ids=lambda script: script.__name__)
def test_the_fake_keeps_the_contract(script: Script, tmp_path: Path) -> None:
    async def play() -> None:
        networks = FakeNetworks()
        await script(networks, Bed(tmp_path))
        await networks.close()

    asyncio.run(play())


class Remote:
    """`NetlinkNetworks` in a host of its own, behind the same methods."""

    def __init__(self, bed: Bed) -> None:
        self._host = bed.hosts[0]

    async def learn(self, network: object) -> None:
        self._do("learn", networks=[network])

    async def attach(self, sandbox: object) -> str:
        return self._do("attach", sandbox=sandbox)

    async def detach(self, task_id: str) -> None:
        self._do("detach", name=task_id)

    async def apply(self, table: object) -> None:
        self._do("apply", table=table)

    async def forget(self, network_id: str) -> None:
        self._do("forget", name=network_id)

    async def reconcile(self, networks: object, tables: object, sandboxes: object) -> frozenset[str]:
        return frozenset(self._do("reconcile", networks=networks, tables=tables, sandboxes=sandboxes).split())

    def gateway_addresses(self, task_id: str) -> tuple[str, ...]:
        return tuple(self._do("gateway_addresses", name=task_id).split())

    async def close(self) -> None:
        self._host.stop()

    def _do(self, method: str, **arguments: object) -> str:
        try:
            return self._host.ask(method, **arguments)
        except AssertionError as error:
            if "FailedPrecondition" in str(error):
                raise FailedPrecondition(str(error)) from error
            raise


@pytest.mark.parametrize("script", SCRIPTS, ids=lambda script: script.__name__)
def test_the_kernel_keeps_the_contract(script: Script, scratch: Path) -> None:
    bed = Bed(scratch, hosts=1)
    try:
        bed.build()
        asyncio.run(script(Remote(bed), bed))
        left = list(bed.hosts[0].netns_dir.glob("*"))
        assert {each.name for each in left} <= {"t1", "t2", f"net-{NET.id}"}
        assert all(netns.exists(each) for each in left)
    finally:
        bed.close()
