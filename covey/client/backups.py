"""Scheduled backups: the destination, and the series of volumes and dumps."""

from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing

from covey.derived.recovery_plan import RecoveryPlan
from covey.model.backup_coverage import CoveredData
from covey.model.backups import SeriesEntry
from covey.model.objects import BackupSeries
from covey.model.service_restores import ServiceRestorePlan
from covey.v1 import backups_pb2 as pb
from covey.wire.channel import Channel
from covey.wire.codec import from_message
from covey.wire.services import BackupsService as Calls

from .older_managers import require_known_options
from .retry import NOT_DONE, retry_unavailable

BackupSteps = AsyncGenerator[pb.BackupProgress, None]
"""What the leader says while it works. The work ends when this is closed."""
RestoreSteps = AsyncGenerator[ServiceRestorePlan | pb.BackupProgress, None]


class BackupClient:
    """Typed calls about backups. The channel is to a manager (`ClusterClient.channel`)."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel

    async def series(self) -> list[BackupSeries]:
        """Return the series that are being written, with their last results."""
        return await self.known_series(ended=False)

    async def known_series(self, *, ended: bool = True) -> list[BackupSeries]:
        """As `series`, and also those that have `ended`, as far as the managers know them."""

        async def read() -> list[BackupSeries]:
            pages = self._channel.stream(Calls.list_backup_series, pb.ListBackupSeriesRequest(ended=ended))
            return [from_message(each, BackupSeries) async for page in pages for each in page.series]

        return await retry_unavailable(read)

    async def coverage(self) -> list[CoveredData]:
        """Return the data that the schedules save, and the data of services that they do not."""

        async def read() -> list[CoveredData]:
            pages = self._channel.stream(Calls.list_backup_coverage, pb.ListBackupCoverageRequest())
            return [from_message(each, CoveredData) async for page in pages for each in page.data]

        return await retry_unavailable(read)

    async def listed(self, names: Sequence[str] = ()) -> list[SeriesEntry]:
        """Ask the destination for all series, or for those of these services, with their whole backups."""
        answers = self._channel.stream(Calls.list_backups, pb.ListBackupsRequest(names=names))
        return [from_message(each.series, SeriesEntry) async for each in answers]

    def list_files(self, name: str, path: bytes) -> AsyncGenerator[pb.ListBackupFilesResponse, None]:
        """List the files at and below a path, in the backups that a name means; all of them without a path."""
        return self._channel.stream(Calls.list_backup_files, pb.BackupFilesRequest(name=name, path=path))

    def read_files(self, name: str, path: bytes) -> AsyncGenerator[pb.ReadBackupFilesResponse, None]:
        """Read one file, folder or dump of a backup, as a tar archive."""
        return self._channel.stream(Calls.read_backup_files, pb.BackupFilesRequest(name=name, path=path))

    async def run(self, service: str | None) -> list[BackupSeries]:
        """Ask for backups of a service, or with None of the cluster itself.

        A series has made its attempt once `finished` has reached this `wanted`.
        """
        request = pb.RunBackupsRequest(service=service, cluster=service is None)
        answer = await retry_unavailable(lambda: self._channel.call(Calls.run_backups, request), NOT_DONE)
        return [from_message(each, BackupSeries) for each in answer.series]

    def set_destination(self, secret: str) -> BackupSteps:
        """Check and use the destination that a secret names; without one, have none."""
        return self._channel.stream(
            Calls.set_backup_destination, pb.SetBackupDestinationRequest(secret=secret)
        )

    def change_password(self, password: str) -> BackupSteps:
        """Change the owner's password in all series, and then in the secret."""
        return self._channel.stream(
            Calls.change_backup_password, pb.ChangeBackupPasswordRequest(password=password)
        )

    async def restore(
        self,
        names: Sequence[str],
        *,
        node: str = "",
        force: bool = False,
        command: str = "",
        into: str = "",
        keep: bool = True,
    ) -> BackupSteps:
        """Restore the volumes of one slot, or load its dump, by `command` if one has made it.

        `into` names another service that gets them. Without `keep`, the files that are replaced are not set aside.
        """
        request = pb.RestoreBackupsRequest(
            names=names, node=node, force=force, command=command, into=into, no_keep=not keep
        )
        await require_known_options(self._channel, request)
        async with aclosing(self._channel.stream(Calls.restore_backups, request)) as steps:
            async for step in steps:
                yield step

    async def restore_service(self, request: pb.RestoreServiceRequest) -> RestoreSteps:
        """Yield the plan of `covey restore`, and then its progress. The leader undoes it if this is closed early."""
        async with aclosing(self._channel.stream(Calls.restore_service, request)) as answers:
            async for each in answers:
                yield from_message(each.plan, ServiceRestorePlan) if each.HasField("plan") else each.progress

    async def plan_recovery(self, node: str, replace: Sequence[str] = (), service: str = "") -> RecoveryPlan:
        """Ask how the data of a lost node, or of one `service`, comes back. Those in `replace` may lose their files."""
        request = pb.PlanRecoveryRequest(node=node, replace=replace, service=service)
        await require_known_options(self._channel, request)

        async def read() -> RecoveryPlan:
            (answer,) = [each async for each in self._channel.stream(Calls.plan_recovery, request)]
            return from_message(answer.plan, RecoveryPlan)

        return await retry_unavailable(read)

    def remove(self, names: Sequence[str]) -> BackupSteps:
        """Remove series, or single backups (`SERIES:BACKUP`)."""
        return self._channel.stream(Calls.remove_backups, pb.RemoveBackupsRequest(names=names))
