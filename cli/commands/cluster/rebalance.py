"""`covey cluster rebalance`."""

import click
from click import echo

from cli.app import OK, REFUSED, run
from cli.options import example
from cli.plan_option import plan_option
from covey import limits
from covey.client import rebalancing
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.errors import FailedPrecondition
from covey.io.waiting import Poll
from covey.model.objects import RebalanceRun
from covey.model.quantity import counted

POLL_S = 0.3


@click.command(epilog=example("covey cluster rebalance --plan", "covey cluster rebalance"))
@plan_option
@click.option("-d", "--detach", is_flag=True, help="Do not wait for the tasks to move.")
@click.pass_obj
def rebalance(host: Host, planned: bool, detach: bool) -> int:
    """Rebalance tasks across nodes, for example after one has come back.

    A few tasks move at a time, each as in a drain, and only if the scheduler finds another node strictly better. Tasks
    with volumes or writable bind mounts stay, and so do jobs, global services and services that are being updated.
    The exit code is 1 if a move has failed. Interrupting the command does not end the moves.
    """

    async def work() -> RebalanceRun:
        async with connect(host) as manager:
            begun = await rebalancing.rebalance(manager, plan=planned)
            return begun if planned or detach else await _follow(manager, begun)

    result = run(work)
    if detach and not planned:
        echo("Rebalancing has started. `covey cluster rebalance` waits for it to finish.")
        return OK
    for line in result.latest if planned else ():
        echo(line)
    for line in result.left_alone:
        echo(f"Left alone: {line}")
    echo(_summary(result, planned=planned))
    return REFUSED if result.failed and not planned else OK


async def _follow(manager: ClusterClient, begun: RebalanceRun) -> RebalanceRun:
    """Print the moves of a run as they end, and return the run when it has ended."""
    printed, poll = 0, Poll(POLL_S, limits.rebalance_wait_s)
    while True:
        now = (await manager.cluster()).rebalance
        if now.number != begun.number:
            begun, printed = now, 0  # somebody has asked for the next one already
        if new := now.moved + now.failed - printed:
            echo("\n".join(now.latest[-new:]))
            printed += new
            poll.restart()
        if not now.in_progress:
            return now
        if not await poll.again():
            raise FailedPrecondition(
                f"no move has finished for {limits.rebalance_wait_s} s, and rebalancing continues; `covey "
                "service why NAME` shows the task of a service that is being moved"
            )


def _summary(result: RebalanceRun, *, planned: bool) -> str:
    tasks = counted(result.moved, "task")
    if planned and result.in_progress:
        return f"At least {tasks} would move; the plan ends here. Nothing was changed."
    if not (result.moved or result.failed):
        return "Nothing to move: no movable task would be better placed on another node."
    if planned:
        return f"{tasks} would move. Nothing was changed."
    return f"Moved {tasks}" + (f"; {result.failed} failed." if result.failed else ".")
