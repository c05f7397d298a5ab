"""What the log in etcd decides: whether it goes on from what was read, the size of pages, and what errors mean."""

import time
from pathlib import Path

import pytest
from msgspec.structs import replace

from covey.errors import CoveyError, FailedPrecondition, Interrupted, Unavailable
from covey.model.cluster.store_access import Credential, StoreAccess
from manager.store.log.etcd.failures import NoSpace, error_of
from manager.store.log.etcd.history import Continuity, LogPosition, StoredLog
from manager.store.log.etcd.layout import LogHead
from manager.store.log.etcd.paging import ETCD_PAGE_KEYS_MAX, ETCD_PAGE_TIMEOUT_S_MAX, Page
from node.store_change import ManagerReport, check_change
from tests.support.store.etcd_server import Tls

DAY_NS = 86_400 * 10**9
READ = LogPosition(20, b"nonce")


def stored(begins: int, ends: int, has_position: bool = False) -> StoredLog:
    return StoredLog(1, LogHead(ends, ends, 1), begins, has_position)


@pytest.mark.parametrize(
    ("log", "position", "expected"),
    [
        (stored(1, 0), LogPosition(), Continuity.CONTINUES),
        (stored(1, 20, True), READ, Continuity.CONTINUES),
        (stored(20, 30, True), READ, Continuity.CONTINUES),
        (stored(1, 19), READ, Continuity.DIVERGED),
        (stored(1, 20), READ, Continuity.DIVERGED),
        (stored(1, 30), READ, Continuity.DIVERGED),
        (stored(21, 30), READ, Continuity.COMPACTED),  # the next entry is there, but may follow another one
        (stored(21, 30), LogPosition(20), Continuity.CONTINUES),
        (stored(22, 30), LogPosition(20), Continuity.COMPACTED),
    ],
)
def test_a_log_continues_only_from_the_entry_that_was_read(
    log: StoredLog, position: LogPosition, expected: Continuity
) -> None:
    assert log.continuity(position) is expected
    assert log.continuity(position, known_record=31) is Continuity.DIVERGED


def test_pages_follow_the_size_of_values_and_the_speed_of_the_link() -> None:
    page = Page()
    for _ in range(10):
        page = page.after_answer([300] * page.keys)
    assert page.keys == ETCD_PAGE_KEYS_MAX
    assert page.after_answer([300, 900_000]).keys == 1
    assert page.after_timeout() == Page()
    for _ in range(10):
        page = page.after_timeout()
    assert page == Page(1, ETCD_PAGE_TIMEOUT_S_MAX)


@pytest.mark.parametrize(
    ("code", "details", "kind"),
    [
        ("UNKNOWN", "context deadline exceeded", Interrupted),
        ("UNAVAILABLE", "etcdserver: request timed out", Interrupted),
        ("FAILED_PRECONDITION", "etcdserver: rpc not supported for learner", Interrupted),
        ("RESOURCE_EXHAUSTED", "etcdserver: mvcc: database space exceeded", NoSpace),
        ("PERMISSION_DENIED", "etcdserver: permission denied", FailedPrecondition),
        ("NOT_FOUND", "etcdserver: requested lease not found", Unavailable),
    ],
)
def test_an_error_says_whether_the_request_may_have_happened(
    code: str, details: str, kind: type[CoveyError]
) -> None:
    error = error_of("192.0.2.5:2379", code, details, StoreAccess(), 0)
    assert type(error) is kind
    assert details in str(error)


def test_a_refused_client_certificate_is_named(tmp_path: Path) -> None:
    path = str(Tls(tmp_path).client[0])

    def said(certificate: Credential | None, days: int = 0) -> str:
        access, now_ns = StoreAccess(certificate=certificate), time.time_ns() + days * DAY_NS
        return str(error_of("e:2379", "UNAVAILABLE", "Unwrap failed (TSI_DATA_CORRUPTED)", access, now_ns))

    assert "requires a client certificate" in said(None)
    assert f"{path}; it must be signed by" in said(Credential(path))
    assert f"{path}, which expired on" in said(Credential(path), days=2)
    assert f"{path}, which is not valid before" in said(Credential(path), days=-2)


OWN, OTHER = (
    ManagerReport("m1:2377", "n1", applied_index=20),
    ManagerReport("m2:2377", "n2", applied_index=20),
)
CURRENT = stored(1, 20, True)


def test_a_copy_is_refused_while_a_manager_uses_the_old_etcd() -> None:
    using = [OWN, replace(OTHER, reaches_etcd=True)]
    for force in (False, True):
        with pytest.raises(FailedPrecondition, match="still used by m2:2377"):
            check_change(using, set(), CURRENT, READ, force)
    check_change(using, {"n2"}, CURRENT, READ, False)
    check_change([OWN, OTHER, ManagerReport("m3:2377")], set(), CURRENT, READ, False)


@pytest.mark.parametrize(
    ("other", "log", "reason"),
    [
        (ManagerReport("m2:2377", silent=True), CURRENT, "m2:2377, which does not answer"),
        (OTHER, stored(1, 19), "older state"),
        (OTHER, stored(1, 30), "older state"),
        (replace(OTHER, applied_index=21), CURRENT, "older state.*index 21"),
    ],
)
def test_an_older_state_or_a_silent_manager_needs_force(
    other: ManagerReport, log: StoredLog, reason: str
) -> None:
    with pytest.raises(FailedPrecondition, match=f"{reason}.*--force"):
        check_change([OWN, other], set(), log, READ, False)
    check_change([OWN, other], set(), log, READ, True)
