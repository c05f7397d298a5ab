"""Managers joining, leaving and coming back: real members and real stores, on an imaginary network."""

import asyncio
from collections.abc import Awaitable, Callable
from random import Random

import msgspec
import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import FailedPrecondition
from covey.model.objects import Cluster, Node, NodeStatus
from covey.model.specs import NodeSpec
from covey.model.states import NodeRole, NodeState
from covey.v1 import raft_pb2
from covey.wire.method import Caller, Role
from manager.control.nodes import update_node
from manager.group.leadership import while_leading
from manager.group.roles.join_server import JoinServer
from manager.group.roles.raft_group import group_state
from manager.group.roles.role_manager import run_roles
from manager.raft.entry import RaftMembership
from manager.raft.replica import Replica
from manager.store.draft import Draft
from manager.store.log.replicated_log import ReplicatedLog
from manager.store.store import Store
from tests.fakes.fake_disk import FakeDisk, MemoryDisk
from tests.fakes.loopback import LoopbackNetwork, LoopbackTransport
from tests.support.waiting import until, wait_until_async

M, W = NodeRole.MANAGER, NodeRole.WORKER


@pytest.fixture(autouse=True)
def _quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "raft_tick_ms", 10)
    monkeypatch.setattr("manager.group.roles.role_manager.ROLES_CHECK_BUSY_MS", 10)
    monkeypatch.setattr("manager.group.roles.role_manager.ROLES_CHECK_MS", 50)
    monkeypatch.setattr("manager.group.roles.join_server.MEMBERSHIP_CHANGE_RETRY_MS", 10)


class Manager:
    """One manager's process: its member, its store, and what it does while it leads."""

    def __init__(self, replica: Replica, store: Store) -> None:
        self.replica, self.store = replica, store
        self.roles = asyncio.create_task(while_leading(store, lambda _: run_roles(store, replica)))


class Managers:
    """All of them by node id."""

    def __init__(self) -> None:
        self.network = LoopbackNetwork()
        self.managers: dict[str, Manager] = {}

    async def start(self, node: str, raft_id: int, *, bootstrap: bool = False) -> Manager:
        replica = await Replica.start(
            FakeDisk(MemoryDisk(raft_id)),
            LoopbackTransport(self.network),
            node_id=node,
            address=address(node),
            bootstrap=bootstrap,
            rng=Random(raft_id),
        )
        store = await Store.start(ReplicatedLog(replica))
        made = self.managers[node] = Manager(replica, store)
        return made

    async def found(self) -> None:
        first = await self.start("n1", 1, bootstrap=True)

        def write(draft: Draft) -> None:
            draft.put(Cluster(id="c"))
            for i in range(1, 6):
                role = M if i == 1 else W
                status = NodeStatus(state=NodeState.READY)
                draft.put(Node(id=f"n{i}", role=role, spec=NodeSpec(role=role), status=status))

        await first.store.update(write)

    async def leader(self) -> Manager:
        def found() -> list[Manager]:
            return [each for each in self.managers.values() if each.store.leader_status.leads]

        await until(found)
        return max(found(), key=lambda each: each.store.leader_status.term)

    async def join(self, node: str, raft_id: int) -> Manager:
        """What a manager's process does that has an empty disk."""
        made = await self.start(node, raft_id)
        request = raft_pb2.JoinRaftRequest(cluster_id="c", raft_id=raft_id, address=address(node))

        async def ask_the_leader() -> bytes:
            leader = await self.leader()
            server = JoinServer(leader.store, leader.replica, "c", reached)
            return (await server.join(request, Caller(Role.MANAGER, node, "c"))).membership

        membership = await wait_until_async("the leader to accept the member", ask_the_leader)
        made.replica.set_known_members(msgspec.msgpack.decode(membership, type=RaftMembership))
        return made

    async def set_role(self, node: str, role: NodeRole) -> None:
        """What `covey node promote` and `demote` do."""
        leader = await self.leader()

        def write(draft: Draft) -> None:
            present = draft.get(Node, node)
            assert present is not None
            spec = replace(present.spec, role=role)
            update_node(draft, node, present.meta.version, spec, group_state(leader.replica))

        await leader.store.update(write)

    async def becomes(self, seen_by: str, id: str, role: NodeRole) -> None:
        await until(lambda: role_of(self.managers[seen_by].store, id) is role)

    async def stop(self, node: str) -> None:
        manager = self.managers.pop(node)
        manager.roles.cancel()
        await asyncio.wait([manager.roles])
        await manager.store.close()

    async def settled(self, *nodes: str) -> None:
        """Wait until exactly these vote, everywhere."""

        def voting(manager: Manager) -> set[str]:
            members = manager.replica.committed_membership.members
            return {member.node_id for member in members if member.voter}

        await until(lambda: all(voting(self.managers[node]) == set(nodes) for node in nodes))
        leader = await self.leader()
        for node in leader.store.all(Node):
            await self.becomes(leader.replica.own.node_id, node.id, M if node.id in nodes else W)


async def reached(address: str, node_id: str) -> None:
    pass


def address(node: str) -> str:
    return f"192.0.2.{node[1:]}:2377"


def role_of(store: Store, id: str) -> NodeRole | None:
    node = store.get(Node, id)
    return node.role if node is not None else None


def play(story: Callable[[Managers], Awaitable[None]]) -> None:
    async def run() -> None:
        managers = Managers()
        try:
            async with asyncio.timeout(50):
                await managers.found()
                await story(managers)
        finally:
            for node in list(managers.managers):
                await managers.stop(node)

    asyncio.run(run())


async def three(managers: Managers) -> None:
    for number in (2, 3):
        await managers.set_role(f"n{number}", M)
        await managers.becomes("n1", f"n{number}", M)
        await managers.join(f"n{number}", number)
    await managers.settled("n1", "n2", "n3")


def test_promoted_nodes_join_catch_up_and_vote() -> None:
    play(three)


def test_a_demoted_follower_goes_and_the_others_go_on() -> None:
    async def story(managers: Managers) -> None:
        await three(managers)
        await managers.set_role("n3", W)
        await managers.becomes("n1", "n3", W)
        await managers.stop("n3")
        await managers.settled("n1", "n2")

    play(story)


def test_a_demoted_leader_hands_over_and_goes() -> None:
    async def story(managers: Managers) -> None:
        await three(managers)
        assert (await managers.leader()) is managers.managers["n1"]
        await managers.set_role("n1", W)
        await managers.becomes("n2", "n1", W)
        await managers.stop("n1")
        await managers.settled("n2", "n3")

    play(story)


def test_a_manager_whose_disk_was_lost_comes_back_as_a_new_member() -> None:
    async def story(managers: Managers) -> None:
        await three(managers)
        await managers.stop("n3")
        await managers.join("n3", 33)
        await managers.settled("n1", "n2", "n3")
        membership = managers.managers["n3"].replica.committed_membership
        assert [member.id for member in membership.members] == [1, 2, 33]
        assert 3 in membership.removed

    play(story)


def test_the_group_shrinks_to_one_and_no_further() -> None:
    async def story(managers: Managers) -> None:
        await three(managers)
        for node in ("n3", "n2"):
            await managers.set_role(node, W)
            await managers.becomes("n1", node, W)
            await managers.stop(node)
        await managers.settled("n1")
        with pytest.raises(FailedPrecondition, match="last manager"):
            await managers.set_role("n1", W)

    play(story)


def test_five_managers_by_turns() -> None:
    async def story(managers: Managers) -> None:
        await three(managers)
        for number in (4, 5):
            await managers.set_role(f"n{number}", M)
            await managers.becomes("n1", f"n{number}", M)
        await asyncio.gather(managers.join("n4", 4), managers.join("n5", 5))
        await managers.settled("n1", "n2", "n3", "n4", "n5")
        for node in ("n1", "n2"):
            await managers.set_role(node, W)
            await managers.becomes("n5", node, W)
            await managers.stop(node)
        await managers.settled("n3", "n4", "n5")

    play(story)
