"""What processes of two versions say to each other, or leave for each other, has the form it was released with.

On the right is what travels, as any msgpack reader shows it. Classes may be renamed, and fields that travel in arrays;
tags, places in arrays and the keys of maps may not. A Raft message gets no new field: `sender`, `to` and `term` come
last, so it would move them, and a member of the other version would misread it. Make a new message.
"""

from pathlib import Path
from typing import Any

import msgspec
import pytest

from agent.dns import feed
from covey.model.networks.tables import NetworkTable, NetworkTableDelta
from manager.raft import entry as e
from manager.raft import messages as m
from manager.store.log.etcd import layout
from node.__main__ import python_commands
from node.orphans import VARIABLE
from node.settings import DaemonSettings

MARK = e.SnapshotMark(8, 3, e.RaftMembership((e.Member(5, "n5", "a:2377", False),), (4,)))
RAFT: list[tuple[m.AnyMessage, list[Any]]] = [
    (
        m.RequestVote(sender=5, to=6, term=7, last_index=8, last_term=3, pre=True, transfer=False),
        [1, 8, 3, True, False, 5, 6, 7],
    ),
    (m.VoteReply(sender=5, to=6, term=7, granted=True, pre=False), [2, True, False, 5, 6, 7]),
    (
        m.AppendEntries(sender=5, to=6, term=7, previous_index=8, previous_term=3, commit=2,
                 entries=(e.RaftEntry(9, 7, e.EntryKind.DATA, b"x"),)),
        [3, 8, 3, 2, [[9, 7, 1, b"x"]], 5, 6, 7],
    ),
    (
        m.AppendReply(sender=5, to=6, term=7, index=8, rejected=True, hint_index=2, hint_term=1),
        [4, 8, True, 2, 1, 5, 6, 7],
    ),
    (m.RaftHeartbeat(sender=5, to=6, term=7, commit=8, read=9), [5, 8, 9, 5, 6, 7]),
    (m.HeartbeatReply(sender=5, to=6, term=7, read=9), [6, 9, 5, 6, 7]),
    (m.InstallSnapshot(sender=5, to=6, term=7, mark=MARK), [7, [8, 3, [[[5, "n5", "a:2377", False]], [4]]], 5, 6, 7]),
    (m.TimeoutNow(sender=5, to=6, term=7), [8, 5, 6, 7]),
    (m.ReadRequest(sender=5, to=6, term=7, key=9), [9, 9, 5, 6, 7]),
    (m.ReadReply(sender=5, to=6, term=7, key=9, index=None), [10, 9, None, 5, 6, 7]),
]  # fmt: skip


@pytest.mark.parametrize(("message", "travels"), RAFT)
def test_raft_messages(message: m.AnyMessage, travels: list[Any]) -> None:
    assert msgspec.msgpack.decode(m.encode([message])) == [travels]
    assert m.decode(msgspec.msgpack.encode([travels])) == [message]


def test_every_raft_message_is_here() -> None:
    assert [type(message) for message, _ in RAFT] == list(m.AnyMessage.__args__)


RESOLVER = feed.Resolver(
    "t1",
    "/run/n",
    (feed.ResolverNetwork("n1", "shop"),),
    (feed.Upstream("192.0.2.1", 53, False),),
    ("a",),
    1,
    ("b",),
)
FEED: list[tuple[feed.Body, dict[str, Any]]] = [
    (feed.SetTable(NetworkTable(network_id="n1")), {"type": "table", "table": {"network_id": "n1"}}),
    (
        feed.ChangeTable(NetworkTableDelta(network_id="n1")),
        {"type": "change", "change": {"network_id": "n1"}},
    ),
    (feed.DropNetworkTable("n1"), {"type": "drop-table", "network_id": "n1"}),
    (
        feed.SetResolver(RESOLVER),
        {
            "type": "resolver",
            "resolver": {
                "task_id": "t1",
                "netns": "/run/n",
                "networks": [{"network_id": "n1", "name": "shop"}],
                "upstreams": [{"address": "192.0.2.1", "port": 53, "from_node": False}],
                "search": ["a"],
                "ndots": 1,
                "options": ["b"],
            },
        },
    ),
    (feed.DropResolver("t1"), {"type": "drop-resolver", "task_id": "t1"}),
    (feed.Retain(("n1",), ("t1",)), {"type": "retain", "network_ids": ["n1"], "task_ids": ["t1"]}),
    (feed.QueryServing(anew=True), {"type": "ask", "anew": True}),
    (feed.QueryDropped(), {"type": "tally"}),
]


@pytest.mark.parametrize(("body", "travels"), FEED)
def test_requests_to_the_dns_server(body: feed.Body, travels: dict[str, Any]) -> None:
    framed = feed.encode_frame(feed.FeedRequest(3, body))
    assert int.from_bytes(framed[:4]) == len(framed) - 4
    assert msgspec.msgpack.decode(framed[4:]) == {"seq": 3, "body": travels}


def test_every_request_to_the_dns_server_is_here() -> None:
    assert [type(body) for body, _ in FEED] == list(feed.Body.__args__)


def test_answers_of_the_dns_server() -> None:
    serving = feed.Serving({"n1": "d"}, ("t1",), {"t2": "why"})
    framed = feed.encode_frame(feed.FeedReply(3, "no", serving, {"t1": {"full": 2}}))
    assert msgspec.msgpack.decode(framed[4:]) == {
        "seq": 3,
        "error": "no",
        "serving": {"zones": {"n1": "d"}, "task_ids": ["t1"], "unled": {"t2": "why"}},
        "dropped": {"t1": {"full": 2}},
    }


def test_what_lies_in_etcd() -> None:
    stored = {
        layout.EtcdFormat(1, "c1", b"k"): {"format": 1, "cluster_id": "c1", "key": b"k"},
        layout.LogHead(9, 8, 7): [9, 8, 7],
        layout.ManagerAddress("n1", "a:2377"): {"node_id": "n1", "address": "a:2377"},
        layout.SnapshotMarker(7, 2): {"term": 7, "chunks": 2},
    }
    assert [msgspec.msgpack.decode(layout.encode(each)) for each in stored] == list(stored.values())


def test_processes_are_found_by_the_next_coveyd() -> None:
    commands = python_commands(DaemonSettings(run_dir="/run/x"))
    assert {name: list(command[1:]) for name, command in commands.items()} == {
        "agent": ["-P", "-m", "agent", "--config", "/run/x/node.json"],
        "dns": ["-P", "-m", "agent.dns", "--config", "/run/x/node.json"],
        "gateway": ["-P", "-m", "gateway", "--config", "/run/x/host.json"],
        "manager": ["-P", "-m", "manager", "--config", "/run/x/node.json"],
    }
    assert VARIABLE == "COVEYD_LOCK"
    root = Path(__file__).parents[2]
    assert all(
        (root / module / "__main__.py").exists()
        for module in ("agent", "agent/dns", "gateway", "manager", "node")
    )
