"""Audits over the agent's own socket: root on the host may ask, and no manager is needed."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest

import covey.wire  # noqa: F401  before grpc
from agent.session.messages import AuditAnswer
from covey.errors import Unavailable
from covey.model.diagnosis.audit import Finding
from covey.model.objects import AuditCount
from covey.v1 import dispatcher_pb2
from covey.wire.channel import connect_unix
from covey.wire.codec import from_message
from covey.wire.services import NodeAgentService
from tests.support.agents.agent_node import Node
from tests.support.agents.fake_manager import TIMEOUT_S
from tests.support.waiting import until

WRONG = Finding("FDB", "net-1", "02:42 is missing on vx0")


def alone(tmp_path: Path, story: Callable[[Node, Path], Awaitable[None]]) -> None:
    """Run on a node whose managers are all dead."""

    async def main() -> None:
        node, path = Node(tmp_path, managers=("127.0.0.1:1",)), tmp_path / "agent.sock"
        async with asyncio.timeout(2 * TIMEOUT_S), node.local.serving(path):
            await story(node, path)

    asyncio.run(main())


async def ask(path: Path, *, repair: bool = False) -> AuditAnswer:
    async with connect_unix(path) as channel:
        told = await channel.call(
            NodeAgentService.audit, dispatcher_pb2.AuditQuestion(repair=repair), TIMEOUT_S
        )
    return from_message(told, AuditAnswer)


def test_a_node_that_no_manager_answers_is_audited_and_repaired(tmp_path: Path) -> None:
    async def story(node: Node, path: Path) -> None:
        async with node.agent() as agent:
            agent.auditor.settle_ms = 0
            await until(lambda: node.local.answer_audit is not None)
            assert (await asyncio.to_thread(path.stat)).st_mode & 0o777 == 0o600
            assert (await ask(path)).report.findings == ()
            node.networks.planted_findings = [WRONG]
            found = await ask(path)
            assert (found.report.findings, found.refusal) == ((WRONG,), "")
            await until(lambda: agent.session.description.audit.counts == (AuditCount("FDB", 1),))
            assert [each.repaired for each in (await ask(path, repair=True)).report.findings] == [True]
            await until(lambda: agent.session.description.audit.counts == ())
        assert node.networks.planted_findings == []

    alone(tmp_path, story)


def test_an_audit_is_refused_until_the_agent_has_taken_over(tmp_path: Path) -> None:
    """It does not know the node's tasks yet, so an audit without findings would mean nothing."""

    async def story(node: Node, path: Path) -> None:
        with pytest.raises(Unavailable, match="the agent has just started"):
            await ask(path)

    alone(tmp_path, story)


def test_a_repair_is_finished_though_the_client_has_gone(tmp_path: Path) -> None:
    async def story(node: Node, path: Path) -> None:
        async with node.agent() as agent:
            agent.auditor.settle_ms = 0
            await until(lambda: node.local.answer_audit is not None)
            node.networks.planted_findings = [WRONG]
            node.runtime.hang("audit")
            asking = asyncio.create_task(ask(path, repair=True))
            await until(lambda: agent.auditor.requests_waiting == 1)
            asking.cancel()
            await asyncio.gather(asking, return_exceptions=True)
            node.runtime.release("audit")
            await until(lambda: node.networks.planted_findings == [])
            await until(lambda: agent.auditor.requests_waiting == 0)

    alone(tmp_path, story)


def test_too_many_audits_at_once_are_refused(tmp_path: Path) -> None:
    async def story(node: Node, path: Path) -> None:
        async with node.agent() as agent:
            await until(lambda: node.local.answer_audit is not None)
            node.runtime.hang("audit")
            asking = [asyncio.create_task(ask(path)) for _ in range(6)]
            await until(lambda: sum(each.done() for each in asking) == 2)
            assert all("try again later" in each.result().refusal for each in asking if each.done())
            node.runtime.release("audit")
            answers = await asyncio.gather(*asking)
            assert sum(not each.refusal for each in answers) == 4
            assert agent.auditor.requests_waiting == 0

    alone(tmp_path, story)
