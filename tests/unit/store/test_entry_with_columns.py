"""Log entries of format 2, which have new tasks as columns, change the tables as they did in release 0.2.0.

The bytes come from that release's encoder, and the expected rows and refusals from its tables. Any difference would make
managers of the two releases diverge.
"""

import pytest

from covey import errors
from covey.model.objects import Meta, Task, TaskStatus
from covey.model.states import TaskState
from manager.store import entry
from manager.store.tables import Tables
from manager.store.transaction import Commit

# Proposal 9 at time 70: put task t0, delete task `old` at version 1, and two sets of columns. Their template has the
# time of creation 3, which does not count.
RELEASED = (
    b"\x02\x96\tF\x92\x93\x05\xa2t0\x00\x93\x05\xa3old\x01\x91\x92\x05\x81\xa2id\xa2t0\x91\x92\x05\xa3old\x92"
    b"\x96\x82\xa4meta\x81\xadcreated_at_ns\x03\xa6status\x81\xa5state\xcc\xc0"
    b"\x92\xa2t2\xa2t1\x91\xa3web\x91\xa2r1\x92\x01\x02\x92\xa2n1\xa2n2"
    b"\x96\x82\xa4meta\x81\xadcreated_at_ns\x03\xa6status\x81\xa5state\xcc\xc0"
    b"\x92\xa2t3\xa2t4\x92\xa1a\xa1b\x92\xa2ra\xa2rb\x91\x01\x91\xa2n1"
)
META = Meta(version=2, created_at_ns=70, updated_at_ns=70)


def apply(data: bytes, *present: str) -> tuple[Tables, Commit | errors.Refused]:
    tables = Tables(1, [Task(id=id, meta=Meta(1, 5, 5)) for id in present])
    decoded = entry.decode(data)
    return tables, tables.apply(decoded.transaction, 2, decoded.at_ns)


def assigned(id: str, service_id: str, revision_id: str, slot: int, node_id: str) -> Task:
    return Task(id, META, service_id, revision_id, slot, node_id, status=TaskStatus(TaskState.ASSIGNED))


def test_the_tasks_are_created_after_the_other_objects() -> None:
    tables, commit = apply(RELEASED, "old")
    expected = [
        Task(id="t0", meta=META),
        assigned("t2", "web", "r1", 1, "n1"),
        assigned("t1", "web", "r1", 2, "n2"),
        assigned("t3", "a", "ra", 1, "n1"),
        assigned("t4", "b", "rb", 1, "n1"),
    ]
    assert list(tables.objects()[Task].values()) == expected  # the order of a snapshot
    assert isinstance(commit, Commit)
    assert [change.after for change in commit.changes if change.before is None] == expected
    assert [change.id for change in commit.changes if change.after is None] == ["old"]
    tables.validate()


@pytest.mark.parametrize(
    ("data", "present", "kind", "message"),
    [
        (RELEASED, ("t3",), errors.Conflict, "task old was deleted"),
        (RELEASED, ("old", "t3"), errors.Conflict, "task t3 already exists"),
        (RELEASED.replace(b"t4", b"t3"), ("old",), errors.InvalidArgument, "once only"),
        (RELEASED.replace(b"t4", b"t1"), ("old",), errors.InvalidArgument, "once only"),
        (RELEASED.replace(b"t4", b"t0"), ("old",), errors.InvalidArgument, "once only"),
    ],
    ids=["other conflict", "exists", "twice in a column", "in two columns", "also put"],
)
def test_a_refused_entry_changes_nothing(
    data: bytes, present: tuple[str, ...], kind: type[errors.Refused], message: str
) -> None:
    tables, refusal = apply(data, *present)
    assert type(refusal) is kind
    assert message in str(refusal)
    assert tuple(tables.objects()[Task]) == present


def test_a_column_of_the_wrong_length_is_corrupt() -> None:
    with pytest.raises(errors.Corrupt, match="2 values for 3 new tasks"):
        entry.decode(RELEASED.replace(b"\x92\xa2t2\xa2t1", b"\x93\xa2t2\xa2t1\xa2t5"))


def test_the_same_transaction_is_written_in_format_1() -> None:
    decoded = entry.decode(RELEASED)
    assert (decoded.proposal, decoded.at_ns) == (9, 70)
    written = entry.encode(decoded)
    assert written[0] == 1
    assert entry.decode(written) == decoded
