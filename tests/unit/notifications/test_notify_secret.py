"""What the secret of notifications may hold, and what protects it."""

import pytest
from msgspec.structs import replace

from covey.errors import Conflict, FailedPrecondition, InvalidArgument, NotFound
from covey.model.states import FileKind
from manager.control.clusters import update_cluster
from manager.control.files.changes import remove_file
from manager.notifications.receivers import read_receivers
from manager.store.draft import Draft
from manager.store.lookup import find_file, get_cluster
from tests.support.planners.notified_cluster import HEARTBEAT, HOOK, MAIL, SECRET, NotifiedCluster


def test_what_editors_add_changes_nothing() -> None:
    text = f"\N{BYTE ORDER MARK}# ours\r\n {HOOK} \r\n\r\nHeartbeat = {HEARTBEAT}\r\n{HOOK}\n{MAIL}"
    found = [(each.name, each.url) for each in read_receivers(SECRET, text.encode())]
    assert found == [("line 2 (json)", HOOK), ("line 4 (heartbeat)", HEARTBEAT), ("line 6 (mailto)", MAIL)]


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("s3cret", "line 1 is not one URL"),
        (f"{HOOK}\n{HOOK} {MAIL}", "line 2 is not one URL"),
        (f"{HOOK}\0", "line 1 is not one URL"),
        ("heartbeat=file:///s3cret", "line 1 has no web address"),
        ("heartbeat=https://a.test:s3cret/", "line 1 has no web address"),
        ("# s3cret", "it has 0 URLs"),
        ("\n".join(f"{HOOK}{n}" for n in range(11)), "it has 11 URLs"),
    ],
)
def test_a_bad_update_is_refused_without_quoting_it(text: str, words: str) -> None:
    with pytest.raises(
        InvalidArgument, match=f"secret alerts cannot be used for notifications: {words}"
    ) as error:
        NotifiedCluster().set_urls(text)
    assert "s3cret" not in str(error.value)


def test_it_cannot_become_a_template() -> None:
    with pytest.raises(InvalidArgument, match="template"):
        NotifiedCluster().set_urls(HOOK, replace(SECRET, templated=True))


def test_it_cannot_be_removed_while_it_is_in_use() -> None:
    cluster = NotifiedCluster()
    id = find_file(cluster.tables, FileKind.SECRET, "alerts").id
    cluster.configure(task_history_per_slot=2)  # as an older client, or Docker's
    with pytest.raises(FailedPrecondition, match="covey cluster update --notify none"):
        remove_file(Draft(cluster.tables), id)
    cluster.configure(notify_secret="")
    cluster.write(lambda draft: remove_file(draft, id))
    with pytest.raises(NotFound):
        cluster.configure(notify_secret="alerts")


def test_it_cannot_be_removed_while_it_is_being_named() -> None:
    cluster = NotifiedCluster()
    cluster.configure(notify_secret="")
    removal, found = Draft(cluster.tables), get_cluster(cluster.tables)
    id = remove_file(removal, find_file(cluster.tables, FileKind.SECRET, "alerts").id).id
    cluster.write(lambda d: update_cluster(d, found.meta.version, replace(found.spec, notify_secret=id)))
    assert get_cluster(cluster.tables).spec.notify_secret == SECRET.name
    with pytest.raises(Conflict):
        cluster.tables.commit(removal.transaction(), at_ns=1)
