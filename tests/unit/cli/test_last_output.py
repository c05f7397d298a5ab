"""What is shown of a failed task's log if its lines are odd, its node is slow, or the caller may not read it."""

import asyncio
from collections.abc import AsyncGenerator
from typing import Any, cast

import pytest

from cli.last_output import LastOutput
from covey import limits
from covey.client.cluster import ClusterClient
from covey.errors import PermissionDenied
from covey.model.containers.limits_hit import starvation_texts
from covey.model.objects import LimitsHit, Task, TaskStatus
from covey.model.states import TaskState
from covey.v1.logs_pb2 import LOG_STREAM_STDERR, LogRecord, ReadLogsResponse


class LogChannel:
    def __init__(self, *items: LogRecord | Exception, delay_s: float = 0) -> None:
        self.items, self.delay_s = items, delay_s

    async def stream(self, *_: object) -> AsyncGenerator[ReadLogsResponse, None]:
        await asyncio.sleep(self.delay_s)
        for item in self.items:
            if isinstance(item, Exception):
                raise item
            yield ReadLogsResponse(records=[item])


def shown(channel: LogChannel) -> str:
    task = Task(id="t1", node_id="n1", status=TaskStatus(TaskState.FAILED))
    output = LastOutput(ClusterClient(cast(Any, channel)), task, "web.1", "w1")
    asyncio.run(output.read())
    return output.text


def test_lines_are_joined_cut_and_escaped() -> None:
    channel = LogChannel(
        LogRecord(data=b"a" * 9000, partial=True),
        LogRecord(data=b"\xff\r" + "\u202eü\r".encode(), stream=LOG_STREAM_STDERR),
        LogRecord(data=b"z" * 9000),
    )
    assert shown(channel).splitlines()[1:] == [f"    | {'a' * 500}…{'z' * 500}", r"    | \xff\r\u202eü"]


def test_a_refusal_is_shown_instead_of_the_lines() -> None:
    assert shown(LogChannel(PermissionDenied("not for this role"))).endswith(": not for this role")


def test_a_silent_node_is_not_waited_for(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "failure_output_wait_s", 0.01)
    assert shown(LogChannel(delay_s=5)).endswith("the node did not answer in time")


def test_a_failure_names_the_limits_that_its_task_has_hit() -> None:
    assert not list(starvation_texts(Task()))
    memory, cpu = starvation_texts(Task(status=TaskStatus(limits_hit=LimitsHit(oom_kills=2, throttled=True))))
    assert "killed 2 processes of this task for lack of memory" in memory
    assert "--limit-cpu" in cpu
