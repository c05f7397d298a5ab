"""A cluster of the planners whose agents send messages with extreme values, and all that a leader does with them."""

from collections.abc import Iterable
from random import Random
from typing import Any

from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message import Message
from msgspec.structs import replace

from covey.errors import InvalidArgument, PeerFault
from covey.model.objects import Node, Task, Volume
from covey.model.specs import Autoscale, BackupPolicy, EndpointSpec, ErrorLimit, HttpRoute, Schedule
from covey.statemachine import Tick
from covey.v1 import assignments_pb2, objects_pb2
from covey.v1.control_pb2 import ObjectChange
from covey.v1.dispatcher_pb2 import AgentMessage, Register
from covey.wire.codec import to_message
from covey.wire.method import Caller, Role
from manager.audit.store_audit import audit_store
from manager.backups.planner import BackupPlanner
from manager.control.visible import HIDDEN_KINDS, visible_change
from manager.dispatcher.dispatcher_server import read_event
from manager.dispatcher.encoding import Encoder
from manager.dispatcher.events import (
    CommitApplied,
    Effect,
    SendUpdate,
    StatusesWritten,
    WriteNode,
    WriteStatuses,
    WriteVolumes,
)
from manager.dispatcher.node_writes import write_node, write_statuses, write_volumes
from manager.dispatcher.sessions import Sessions
from manager.leader.decisions import describe_decisions
from manager.metrics.cluster_metrics import cluster_families
from manager.metrics.tracing.task_traces import traces_of
from manager.store import entry
from manager.store.lookup import get_cluster
from manager.store.transaction import Transaction
from manager.store.view import BY_NODE
from manager.timeline import AssignmentTimes
from tests.support.planners.data_changes import folder, service, volume
from tests.support.planners.notified_cluster import NotifiedCluster
from tests.support.planners.scenario import FRESH, spec_with

LARGEST = 2**63 - 1
_NUMBERS = (0, 1, -1, 7, 2**31, 2**62, LARGEST, LARGEST, -LARGEST - 1)
_TEXTS = (
    *("", "a", "b", "/", "/data", "data", "..", "a b", "{{", "%s{0}", "\0", "two\nlines", "東" * 100),
    *(
        "PostgreSQL",
        "exclude",
        "unreachable",
        "rank-last",
        "errors",
        "wireguard",
        "::1",
        "::ffff:192.0.2.1",
        "192.0.2.1",
    ),
)
SERVICES = (
    service("image=postgres", backup=BackupPolicy("* * * * *")),
    service("replicas=3", volume("member-{{.Task.Slot}}"), name="member"),
    service("mode=global", volume("on-{{.Node.Hostname}}-{{.Node.Platform.OS}}"), name="each"),
    service("replicas=2 cpus=0.1 spread=engine.labels.a", folder(), name="files"),
    service("mode=replicated-job", volume("job"), name="job", schedule=Schedule("*/5 * * * * *")),
    replace(
        spec_with(FRESH, ["replicas=3", "networks=front", "publish=80", "depends=db"]),
        name="web",
        endpoint=EndpointSpec(routes=(HttpRoute("shop.test"),)),
        error_limit=ErrorLimit(5),
    ),
    replace(
        FRESH,
        name="elastic",
        autoscale=Autoscale(1, 5, 10**8, memory_bytes=1 << 20, connections=9, warmup_ns=0),
    ),
)


class FaultyAgents(NotifiedCluster):
    """`send` is the leader's side of a session. Every commit is encoded, and given to all that follows the store."""

    def __init__(self, seed: int = 1) -> None:
        self.sessions: Sessions | None = None
        self.accepted = self.refused = 0  # of the spoilt messages
        super().__init__()
        self.chance, self._backups = Random(seed), BackupPlanner()
        self.network("ingress", ingress=True)
        self.network("front")
        for number, id in enumerate("abc", 1):
            self.describe(id, data_address=f"192.0.2.{number}")
        for spec in SERVICES:
            self.create(spec)
        cluster = get_cluster(self.tables)
        self.write(lambda draft: draft.put(replace(cluster, backups=replace(cluster.backups, secret_id="s"))))
        self.run(3)
        self.sessions = Sessions(self.tables, samples=self.samples, route_counts=self.route_counts)
        self._described = {each.id: each.description for each in self.tables.all(Node)}

    def send(self, node_id: str, message: AgentMessage) -> bool:
        """Pass on a message, in a new session if the node has none. False: it was refused."""
        assert self.sessions is not None
        if not message.HasField("register") and self.sessions.session_id_of(node_id) is None:
            self.send(node_id, self.ordinary(node_id, "register"))
        session_id = self.sessions.session_id_of(node_id) or ""
        if message.HasField("register"):
            session_id = self.chance.randbytes(8).hex()
        try:
            event = read_event(message, session_id, Caller(Role.WORKER, node_id, "c", "192.0.2.9"))
        except (PeerFault, InvalidArgument):
            return False
        self._perform(self.sessions.step(event))
        return True

    def work(self, seconds: float) -> None:
        """Let time pass, and run the leader's periodic work once."""
        assert self.sessions is not None
        for _ in range(2):
            for id in "abc":
                self.send(id, AgentMessage(heartbeat={}))
            self.run(seconds / 2, step_ms=500)
            self._perform(self.sessions.step(Tick(self.now_ms)))
        self.write(lambda draft: self._backups.plan(draft, {}, self.now_ms, self.now_ns()))
        self.look()
        list(cluster_families(self.tables.objects(), "a"))
        audit_store(self.tables, self.sessions.tables, lambda: False, self.rng)

    def _perform(self, effects: Iterable[Effect]) -> None:
        assert self.sessions is not None
        for effect in effects:
            match effect:
                case WriteNode():
                    self.write(lambda draft, write=effect: write_node(draft, write, self.now_ns()))
                case WriteVolumes():
                    self.write(lambda draft, write=effect: write_volumes(draft, [write], self.now_ns()))
                case WriteStatuses(reports, acknowledged):
                    times = AssignmentTimes()
                    self.write(lambda draft, r=reports, t=times: write_statuses(draft, r, t, self.now_ns()))
                    self.sessions.step(StatusesWritten(acknowledged))
                case SendUpdate(_, message):
                    Encoder().encode(message)
                case _:
                    pass

    def deliver_commits(self) -> None:
        commits = list(self.undelivered)
        super().deliver_commits()
        for commit in commits if self.sessions else ():
            assert self.sessions is not None
            put = tuple(each.after for each in commit.changes if each.after is not None)
            entry.read_back(entry.encode(entry.StoreEntry(Transaction(put=put))))
            for change in commit.changes:
                if change.kind not in HIDDEN_KINDS:
                    ObjectChange(**visible_change(change))
                elif isinstance(change.after, Volume):
                    to_message(change.after, objects_pb2.StoredVolume)
            list(describe_decisions(self.tables, commit))
            list(traces_of(self.tables, commit))
            self._perform(self.sessions.step(CommitApplied(commit)))

    # --- messages ---

    def ordinary(self, node_id: str, kind: str) -> AgentMessage:
        """Return a message as a sound agent could send it now."""
        tasks = self.tables.find(Task, BY_NODE, node_id)
        description = to_message(self._described[node_id], objects_pb2.NodeDescription)
        samples = [{"task_id": each.id, "nano_cpus": 10**8, "running_ms": 10**6} for each in tasks]
        reports = [
            {"task_id": each.id, "status": to_message(each.status, objects_pb2.TaskStatus)} for each in tasks
        ]
        volumes = [
            to_message(each, assignments_pb2.ReportedVolume) for each in self.disks.get(node_id, {}).values()
        ]
        fields: dict[str, Any] = {
            "register": Register(description=description),
            "description": description,
            "heartbeat": {"samples": samples, "answers": [{"service_name": "web", "requests": 50}] * 3},
            "status_report": {"reports": reports},
            "volume_report": {"volumes": volumes},
            "tables_applied": {"tables": [{"network_id": "net-front"}]},
        }
        return AgentMessage(**{kind: fields[kind]})

    def spoil(self, message: Message, share: float) -> None:
        """Give a share of all fields, at any depth, an extreme value."""
        for field in message.DESCRIPTOR.fields:
            if (
                field.containing_oneof
                and field.containing_oneof.name == "kind"
                and not message.HasField(field.name)
            ):
                continue
            value, is_hit = getattr(message, field.name), self.chance.random() < share
            if field.message_type is not None and field.message_type.GetOptions().map_entry:
                for key in (
                    self.chance.sample(("a", "", "sent", "released", "started", "stopped"), 3)
                    if is_hit
                    else ()
                ):
                    value[key] = self._extreme(field.message_type.fields_by_name["value"])
            elif field.message_type is not None and field.is_repeated:
                for _ in range(self.chance.choice((1, 2)) if is_hit else 0):
                    self.spoil(value.add(), 0.7)
                for each in () if is_hit else value:
                    self.spoil(each, share)
            elif field.message_type is not None:
                self.spoil(value, share)
            elif is_hit and field.is_repeated:
                value.append(self._extreme(field))
            elif is_hit and field.name not in ("task_id", "service_name", "name"):
                setattr(message, field.name, self._extreme(field))

    def _extreme(self, field: FieldDescriptor) -> object:
        if field.enum_type is not None:
            return self.chance.choice(field.enum_type.values).number
        choices: dict[int, tuple[object, ...]] = {
            field.TYPE_INT64: _NUMBERS,
            field.TYPE_STRING: _TEXTS,
            field.TYPE_BYTES: (b"", b"\xff"),
            field.TYPE_BOOL: (False, True),
        }
        return self.chance.choice(choices[field.type])

    def misbehave(self, rounds: int) -> None:
        """Have agents send spoilt messages, while services are updated and nodes drained."""
        kinds = ("register", "description", "heartbeat", "status_report", "volume_report", "tables_applied")
        for number in range(rounds):
            for kind in self.chance.sample(kinds, 3):
                message = self.ordinary(node_id := self.chance.choice("ab"), kind)
                self.spoil(message, self.chance.choice((0.05, 0.2, 0.5)))
                if self.send(node_id, message):
                    self.accepted += 1
                else:
                    self.refused += 1
            if number % 3 == 0:
                name = self.chance.choice(("web", self.chance.choice(SERVICES).name))
                self.update(f"svc-{name}", lambda spec: spec, force=True)
            self.work(2)
