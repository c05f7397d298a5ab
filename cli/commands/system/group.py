"""`covey system`: checks the cluster for problems, frees disks, and sets up hosts."""

import click
from click import echo

from cli.app import run
from cli.lazy_group import LazyCommand, LazyGroup
from cli.options import example, output_format_of_one
from cli.show.audit import audit_text, is_clean, is_complete
from cli.show.jsonable import formatted
from cli.show.templates import ListTemplate
from covey.client.agent import audit_node
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.views import ClusterAudit

CLEAN, PROBLEMS, INCOMPLETE = 0, 1, 2


_LAZY = {
    "install": LazyCommand("system.install_host", "Set up this host to run coveyd."),
    "dial-stdio": LazyCommand(
        "system.dial_stdio", "Connect standard input and output to Covey, for `-H ssh://HOST`."
    ),
    "report": LazyCommand("system.report", "Collect state and logs in an archive, for troubleshooting."),
    "df": LazyCommand("system.disk", "Show the disk space used by images, containers, volumes and logs."),
    "prune": LazyCommand("system.disk", "Remove unused networks, and unused images from all nodes."),
}


@click.group(cls=LazyGroup, lazy=_LAZY)
def system() -> None:
    """Check the cluster for problems, free disk space, and set up hosts."""


@system.command(
    epilog=example(
        "covey system audit", "covey system audit --repair --node node2", "covey system audit --local"
    )
)
@click.option("--repair", is_flag=True, help="Repair what can be repaired safely, then check again.")
@click.option(
    "--node",
    "nodes",
    multiple=True,
    metavar="NODE",
    help="Check only this node; repeatable. [default: all nodes]",
)
@click.option(
    "--local", is_flag=True, help="Check only the node on this host. This works even if no manager answers."
)
@output_format_of_one
@click.pass_obj
def audit(host: Host, repair: bool, nodes: tuple[str, ...], local: bool, form: str | ListTemplate) -> int:
    """Compare the actual with the desired state.

    On all nodes and managers, this checks networks, DNS names, containers, addresses, ports and tables, and
    finds leftovers. It looks only at what belongs to Covey. `--repair` never touches a running task. Managers
    always repair their own data.

    The exit code is 0 if there are no problems, 1 if there are some, and 2 if some nodes could not be
    checked.
    """

    if local and nodes:
        raise click.UsageError(f"--local and --node {nodes[0]} cannot be combined; use --node on a manager")

    async def work() -> ClusterAudit:
        if local:
            return ClusterAudit((await audit_node(host, repair=repair),), local=True)
        async with connect(host) as manager:
            return await manager.audit(nodes, repair=repair)

    result = run(work)
    echo(formatted(form, [result], lambda: audit_text(result, repair=repair)))
    if not is_clean(result):
        return PROBLEMS
    return CLEAN if is_complete(result) else INCOMPLETE
