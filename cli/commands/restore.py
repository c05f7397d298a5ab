"""`covey restore`: brings back the data of a service, from any of its copies. The leader does the work."""

from contextlib import aclosing
from dataclasses import replace

import click
from click import echo

from cli.app import INTERRUPTED, SomeFailedError, print_error, print_notes, print_warnings, run
from cli.dependent_restarts import DependentRestarts, no_restart_option
from cli.options import example
from cli.plan_option import plan_option
from cli.risk_option import accept_risk_option
from cli.terminal import is_terminal
from cli.volume_switch import moved_services
from cli.wait_for import WaitTarget, wait_for
from covey import limits
from covey.client.backups import BackupClient
from covey.client.cluster import connect
from covey.client.host import Host
from covey.errors import CoveyError, FailedPrecondition, Unavailable
from covey.io.waiting import Poll
from covey.model.objects import ServiceRestore
from covey.model.service_restores import ServiceRestorePlan
from covey.v1.backups_pb2 import RestoreServiceRequest
from covey.wording.text import table

WATCH_POLL_S = 0.25


@click.command(
    epilog=example(
        "covey restore shop_db",
        "covey restore shop_db --from backup",
        "covey restore shop_db --from 5e0c77ab --into staging_db",
        "covey restore shop_files.2 --from standby --plan",
    )
)
@click.argument("name", metavar="SERVICE[.SLOT]")
@click.option(
    "--from",
    "copies",
    multiple=True,
    metavar="COPY",
    help="A copy from the list: the id of a backup or of an entry of the trash, a node, `standby`, or `backup` for the "
    "best one. SERIES[:BACKUP] is the backup of one volume. Repeat it for several volumes.",
)
@click.option(
    "--into",
    metavar="SERVICE[.SLOT]",
    help="Restore a backup into this service, and leave the original unchanged.",
)
@click.option(
    "--node", default="", metavar="NODE", help="Node to restore on, if that of the service is lost."
)
@click.option(
    "--command",
    default="",
    metavar="COMMAND",
    help="For a dump made by --backup-command: the command that loads it from standard input, in the task.",
)
@click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
@plan_option
@no_restart_option
@accept_risk_option
@click.pass_obj
def restore(
    host: Host,
    name: str,
    copies: tuple[str, ...],
    into: str | None,
    node: str,
    command: str,
    yes: bool,
    planned: bool,
    no_restart: bool,
) -> None:
    """Bring back the data of a service: from a backup, a dump, a standby, an old copy or the trash.

    Without --from, it lists the copies. If the service lacks its data, it takes the best one; otherwise you have to name
    one. It checks that the copy opens, shows the plan, and asks on a terminal. Then it stops the service, restores, and
    starts it and those that depend on it. The replaced files go to the trash, and are listed as a copy until they expire.

    After a failure or Ctrl-C, the managers give the service the files that it had. If it had none, it stays closed. If
    only single statements of a dump have failed, you choose.
    """
    for option, value in (("--into", into), *(("--from", each) for each in copies)):
        if value is not None and not value.strip():  # as from a variable that is not set
            raise click.UsageError(f"{option} is empty; give it a value, or leave it out")
    request = RestoreServiceRequest(name=name, copies=copies, node=node, command=command.strip(), into=into)
    restarts = DependentRestarts(host, spared=no_restart)
    try:
        _plan_and_restore(_Restore(host, request, restarts), request, restarts, planned=planned, yes=yes)
    except _OnlyListed as listing:
        if yes:  # whoever confirms a restore expects one
            raise
        print_notes([f"nothing was restored: {listing}"])


class _OnlyListed(FailedPrecondition):
    """The service has its data, and no copy was named."""


def _plan_and_restore(
    call: "_Restore", request: RestoreServiceRequest, restarts: DependentRestarts, *, planned: bool, yes: bool
) -> None:
    if planned or (is_terminal(0) and not yes):
        request.only_plan = True
        run(call.follow)
        if planned:
            echo("This is only a plan; nothing was changed.")
            return
        if not click.confirm(f"Restore {call.plan.slot}?", err=True):
            raise click.ClickException("nothing was restored")
        request.only_plan, request.digest = False, call.plan.digest
    receiver = request.into or request.name
    restarts.begin_now([receiver, receiver.rpartition(".")[0] or receiver])
    with restarts.reporting():
        call.carry_out()


class _Restore:
    """One command. `plan` is the last that the leader has sent."""

    def __init__(self, host: Host, request: RestoreServiceRequest, restarts: DependentRestarts) -> None:
        self._host, self._request, self._restarts = host, request, restarts
        self._warned = set[str]()
        self._has_begun = False
        self.plan = ServiceRestorePlan()

    def _warn(self, *texts: str) -> None:
        print_warnings(each for each in texts if each and each not in self._warned)
        self._warned.update(texts)

    async def follow(self) -> None:
        """Make the call, and print what the leader says."""
        async with (
            connect(self._host) as cluster,
            aclosing(BackupClient(cluster.channel).restore_service(self._request)) as steps,
        ):
            async for step in steps:
                if isinstance(step, ServiceRestorePlan):
                    self._has_begun = not (step.refusal or self._request.only_plan)
                    await self._show(step)
                else:
                    print_notes(filter(None, [step.note]))
                    self._warn(step.warning)

    async def _show(self, plan: ServiceRestorePlan) -> None:
        is_new, self.plan = plan.digest != self.plan.digest or bool(plan.refusal), plan
        if is_new and plan.copies:
            rows = ((e.name, e.what, ", ".join(e.volumes), e.moment, ", ".join(e.notes)) for e in plan.copies)
            echo(table(("COPY", "KIND", "VOLUMES", "FILES OF", "NOTES"), rows) + "\n")
        if is_new and plan.steps:
            steps = (f"  {number}. {step}" for number, step in enumerate(plan.steps, 1))
            dependents = await self._restarts.plan([plan.slot.rpartition(".")[0]])
            echo("\n".join([f"Plan for {plan.slot}:", *steps, *dependents]))
        self._warn(*plan.warnings)
        if plan.refusal:
            raise (_OnlyListed if plan.is_list else FailedPrecondition)(plan.refusal)

    def carry_out(self) -> None:
        """Restore, and wait until the service serves. After a failure, report the stored outcome."""
        try:
            run(self.follow)
        except KeyboardInterrupt:
            if not self._has_begun:
                raise
            print_notes(
                ["interrupted; waiting for the managers to undo the restore, which they do in any case"]
            )
            print_notes([_outcome_text(self.plan, run(self._outcome))])
            raise click.exceptions.Exit(INTERRUPTED) from None
        except CoveyError as error:
            if not self._has_begun:
                raise
            print_error(error)
            record = run(self._outcome)
            print_notes([_outcome_text(self.plan, record)])
            if not (record and record.is_done and isinstance(error, Unavailable)):
                raise SomeFailedError from error
        wait_for(self._host, run(self._targets), quiet=False)
        echo(f"Restored {self.plan.slot}")
        print_notes(run(self._awaited_data))

    async def _awaited_data(self) -> tuple[str, ...]:
        async with connect(self._host) as cluster:
            return (await cluster.get_service(self.plan.service_id)).awaited_data

    async def _targets(self) -> list[WaitTarget]:
        async with connect(self._host) as cluster:
            targets, _ = await moved_services(cluster, [self.plan.service_id])
        place = self.plan.slot.rpartition(".")[2]
        return [replace(each, restored=int(place) if place.isdecimal() else 0) for each in targets]

    async def _outcome(self) -> ServiceRestore | None:
        """Wait for the end of the record, also across an election. None if the restore has not begun."""
        poll, name = Poll(WATCH_POLL_S, limits.converge_timeout_s), self.plan.slot.rpartition(".")[0]
        while True:
            try:
                async with connect(self._host) as cluster:
                    while True:
                        record = (await cluster.get_service(self.plan.service_id)).service.restore
                        if record is None or record.id != self.plan.id:
                            return None
                        if record.has_ended or not await poll.again():
                            return record
            except Unavailable as error:
                if not await poll.again():
                    raise Unavailable(
                        f"{error}\nThe next leader undoes the restore unless it was complete; `covey service why "
                        f"{name}` shows its state"
                    ) from error


def _outcome_text(plan: ServiceRestorePlan, record: ServiceRestore | None) -> str:
    if record is None:
        return "nothing was changed"
    if not record.has_ended:
        return (
            f"{plan.slot} stays closed until its node has answered, and then gets the files that it had; if that node "
            f"is lost: covey restore {plan.slot}"
        )
    return f"the restore of {plan.slot} was already complete" if record.is_done else record.outcome
