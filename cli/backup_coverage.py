"""Shows what the backups of a cluster save, and what they do not."""

import click

from covey.client.backups import BackupClient
from covey.client.cluster import ClusterClient
from covey.client.host import Host
from covey.errors import CoveyError
from covey.model.backup_schedules import DEFAULTS_SINCE
from covey.model.names import node_name
from covey.wording.backup_coverage import coverage_text

from .app import print_notes, print_warnings, run
from .chosen_nodes import choose_nodes


def show_coverage(host: Host) -> None:
    """Print the list on standard error, since scripts read the destination's address from standard output."""

    async def work() -> None:
        try:
            await _show(host)
        except CoveyError as error:  # the destination is set all the same
            print_warnings([f"cannot list what is saved ({error}); `covey backup destination` tries again"])

    run(work)


async def _show(host: Host) -> None:
    async with choose_nodes(host, ()) as chosen:
        if (await ClusterClient(chosen.channel).cluster()).feature_level < DEFAULTS_SINCE:
            print_notes(["until all managers are upgraded, only what has a schedule of its own is saved"])
            return
        rows, found = await BackupClient(chosen.channel).coverage(), await chosen.copies(sizes=True)
    names = {each.id: node_name(each) for each in chosen.nodes}
    click.echo(f"\n{coverage_text(rows, found.volumes, names)}\n", err=True)
    print_notes(
        f"the sizes on {node_name(node)} are not known: {error}" for node, error in found.answers.problems
    )
