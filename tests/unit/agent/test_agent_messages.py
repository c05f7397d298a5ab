import typing

import pytest

from agent.session.manager_streams import INCOMING_KINDS, OUTGOING_KINDS, decode, encode
from agent.session.messages import (
    IncomingMessage,
    LogSelection,
    LogSubscription,
    OutgoingMessage,
    Register,
    StatusReport,
)
from covey.model.assignments import TaskReport
from covey.model.objects import ClusterVersion, NodeDescription, TaskStatus
from covey.model.states import TaskState
from covey.v1.dispatcher_pb2 import AgentMessage, ManagerMessage
from covey.wire.codec import fields_of, from_message, to_message


def test_every_kind_of_message_has_its_struct() -> None:
    assert set(OUTGOING_KINDS.values()) == {f.name for f in AgentMessage.DESCRIPTOR.fields}
    assert {*INCOMING_KINDS, "batch"} == {f.name for f in ManagerMessage.DESCRIPTOR.fields}
    assert set(OUTGOING_KINDS) == set(typing.get_args(OutgoingMessage))
    assert set(INCOMING_KINDS.values()) == set(typing.get_args(IncomingMessage))


@pytest.mark.parametrize("name", sorted(INCOMING_KINDS))
def test_every_field_is_on_the_wire(name: str) -> None:
    message_type = type(getattr(ManagerMessage(), name))
    assert {f.name for f in fields_of(INCOMING_KINDS[name], message_type)} == {
        f.name for f in message_type.DESCRIPTOR.fields
    }


def test_outgoing_messages_are_encoded() -> None:
    register = Register(NodeDescription(hostname="a"), ClusterVersion(2, 3))
    assert from_message(encode(register).register, Register) == register
    status = TaskStatus(state=TaskState.FAILED, exit_code=0, err="x")
    report = StatusReport(4, (TaskReport("t1", status),))
    assert from_message(encode(report).status_report, StatusReport) == report
    assert encode(NodeDescription(hostname="b")).WhichOneof("kind") == "description"


def test_incoming_messages_are_decoded_and_unknown_ones_ignored() -> None:
    wanted = LogSubscription("l1", ("t1", "t2"), LogSelection(follow=True, tail=0))
    assert (
        decode(ManagerMessage(log_subscription=to_message(wanted, type(ManagerMessage().log_subscription))))
        == wanted
    )
    assert decode(ManagerMessage()) is None
