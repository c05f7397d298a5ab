"""The figures of `covey stats`."""

from covey.client.usage import task_usage
from covey.model.quantity import data_size, memory_size
from covey.v1.usage_pb2 import ContainerUsage, UsageSamples
from covey.wording.usage import usage_fields, usage_table

GIB = 1024**3


def sample(seconds: int, *busy: str) -> UsageSamples:
    tasks = [
        ContainerUsage(
            task_id=id,
            name=f"web.{id}",
            cpu_ns=seconds * 10**9,
            memory_bytes=GIB // 4,
            pids=3,
            sent_bytes=2050,
        )
        for id in busy
    ]
    return UsageSamples(at_ns=seconds * 2 * 10**9, memory_bytes=GIB, containers=tasks)


def test_a_table_with_a_sum() -> None:
    tasks = list(task_usage(sample(1, "1"), sample(2, "1", "2"), "m1"))
    assert [each.cpu_percent for each in tasks] == [50, 0], "of a new task, nothing is known yet"
    heading, first, _, total = usage_table(tasks, whole=False).splitlines()
    assert heading.split()[:3] == ["NAME", "TASK", "NODE"]
    assert first.split() == "web.1 1 m1 50.00% 256MiB / 1GiB 25.00% 0B / 2.05kB 0B / 0B 3".split()
    assert total.split() == "2 tasks 50.00% 512MiB 0B / 4.1kB 0B / 0B 6".split()
    assert usage_fields(tasks[0])["MemUsage"] == "256MiB / 1GiB"


def test_sizes() -> None:
    assert [memory_size(size) for size in (0, 1023, 1024, 1_600_000)] == ["0B", "1023B", "1KiB", "1.526MiB"]
    assert [data_size(size) for size in (999, 999_999, 10**15)] == ["999B", "1MB", "1PB"]
