"""The cluster's own series: its state, and its images."""

import asyncio
import hashlib
import io
import tarfile
from collections.abc import AsyncIterator

import pytest
from msgspec.structs import replace

from covey.backups.selection import choose_backups
from covey.errors import CoveyError, FailedPrecondition
from covey.images.archives.writing import archive_stream
from covey.model.backups import IMAGES, STATE, Backup, SeriesEntry, is_overdue, series_name
from covey.model.cluster.pause import paused_work
from covey.model.objects import BackupSeries, BackupSettings, Cluster, ClusterImage, ImageBlob, StoredFile
from covey.model.specs import BackupPolicy
from covey.parse.backup import backup_policy
from manager.backups.destination import clear_destination
from manager.backups.planner import BackupAttempt, BackupPlanner, request_cluster_backups
from manager.control.clusters import update_cluster
from tests.support.planners.moving_cluster import MovingCluster


class SavedCluster(MovingCluster):
    @property
    def own(self) -> Cluster:
        return next(iter(self.tables.all(Cluster)))

    def schedule(self, policy: BackupPolicy | None) -> None:
        spec = replace(self.own.spec, backup=policy)
        self.write(lambda draft: update_cluster(draft, self.own.meta.version, spec))

    def begun(self, after_s: int = 0) -> list[BackupAttempt]:
        self.now_ms += after_s * 1000
        return self.call(lambda draft: BackupPlanner().plan(draft, {}, self.now_ms, self.now_ns()))


@pytest.fixture
def cluster() -> SavedCluster:
    made = SavedCluster()
    made.write(lambda draft: draft.put(StoredFile("the-secret")))
    made.set_cluster(backups=BackupSettings("the-secret", "s3:there"))
    made.schedule(backup_policy("* * * * * keep-last=3"))
    made.begun()
    return made


def test_state_and_images_are_series_that_no_node_writes(cluster: SavedCluster) -> None:
    assert [each.source for each in cluster.tables.all(BackupSeries)] == [STATE]
    cluster.write(lambda draft: draft.put(ClusterImage("sha256:1", names=("web:1",))))
    cluster.begun()
    begun = cluster.begun(60)
    assert {(each.series.source, each.item.node_id, each.obstacle) for each in begun} == {
        (STATE, "", ""),
        (IMAGES, "", ""),
    }
    cluster.begun(16 * 60)
    assert all(is_overdue(each, cluster.now_ns()) for each in cluster.tables.all(BackupSeries))


def test_an_older_client_keeps_the_schedule_and_none_ends_it(cluster: SavedCluster) -> None:
    cluster.schedule(None)
    with pytest.raises(FailedPrecondition, match="in use by the cluster itself"):
        cluster.write(clear_destination)
    cluster.schedule(BackupPolicy())
    assert (cluster.begun(60), list(cluster.tables.all(BackupSeries))) == ([], [])
    with pytest.raises(FailedPrecondition, match="covey cluster update --backup"):
        cluster.write(lambda draft: request_cluster_backups(draft, cluster.now_ns()))
    cluster.write(clear_destination)
    with pytest.raises(FailedPrecondition, match="has no backup destination"):
        cluster.schedule(backup_policy("@daily"))


@pytest.mark.parametrize(
    "policy", [BackupPolicy("61 * * * *"), BackupPolicy("@daily", "No/Where"), BackupPolicy(zone="UTC")]
)
def test_bad_times_are_refused(cluster: SavedCluster, policy: BackupPolicy) -> None:
    with pytest.raises(CoveyError, match=r"cannot be used|is not known"):
        cluster.schedule(policy)


def test_the_pause_holds_them_back_and_names_them(cluster: SavedCluster) -> None:
    cluster.begun(60)  # the state is saved during its own attempt
    cluster.set_cluster(is_paused=True)
    assert (cluster.begun(3_600), paused_work(cluster.own)) == ([], ["backups"])
    assert [(each.ends_by_ns, each.error) for each in cluster.tables.all(BackupSeries)] == [(0, "")]
    with pytest.raises(FailedPrecondition, match="covey cluster resume"):
        cluster.write(lambda draft: request_cluster_backups(draft, cluster.now_ns()))
    cluster.set_cluster(is_paused=False)
    assert len(cluster.begun()) == 1


def test_of_two_clusters_at_one_destination_none_is_guessed() -> None:
    both = [SeriesEntry(series_name(id, STATE), STATE, backups=(Backup("0123abcd"),)) for id in "ab"]
    with pytest.raises(FailedPrecondition, match="different clusters"):
        choose_backups(both, ["cluster.state"])
    assert choose_backups(both, [both[1].name])[0].series == both[1]


def test_a_damaged_blob_fails_the_archive() -> None:
    blob = ImageBlob(f"sha256:{hashlib.sha256(b'good').hexdigest()}", 4)
    image = ClusterImage(blob.digest, manifest=blob, config=blob)

    async def archive(data: bytes) -> bytes:
        async def read(*_: object) -> AsyncIterator[bytes]:
            yield data

        return b"".join([piece async for piece in archive_stream([image], read)])

    with tarfile.open(fileobj=io.BytesIO(asyncio.run(archive(b"good")))) as tar:
        assert "index.json" in tar.getnames()
    with pytest.raises(CoveyError, match="damaged copy"):
        asyncio.run(archive(b"evil"))
