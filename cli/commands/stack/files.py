"""`covey stack config`, and the option for stack files, which several commands have."""

import os

import click
from click import echo

from cli.app import print_notes, print_warnings
from cli.compose import check_convertible, load_stack, read_file, write_stack
from cli.deploy.refused_files import warnings_before_errors
from cli.options import example
from covey.model.names import listed

compose_files = click.option(
    "-c",
    "--compose-file",
    "files",
    multiple=True,
    required=True,
    metavar="FILE",
    help="Stack file, or - for standard input. Later files override earlier ones.",
)


@click.command(
    epilog=example(
        "covey stack config -c compose.yaml", "covey stack config -c compose.yaml -c production.yaml"
    )
)
@compose_files
def config(files: tuple[str, ...]) -> None:
    """Print stack files merged into one, with variables and includes resolved.

    Nothing is sent to the cluster.
    """
    with warnings_before_errors():
        loaded = load_stack(files, os.environ, read_file, os.getcwd())
        check_convertible(loaded)
    print_warnings(map(str, loaded.warnings))
    if paths := loaded.relative_binds:
        remedy = "a deploy does not copy them; for single files, use configs"
        print_notes([f"relative bind mounts must exist on the nodes, as {listed(paths, 20)}: {remedy}"])
    echo(write_stack(loaded.stack), nl=False)
