"""`covey build`."""

import os
from typing import Any

import click
from click import echo

from cli import option_headings
from cli.app import as_usage_error, print_notes
from cli.build_platform import build_for_nodes, nodes_platform
from cli.built_images import load_built
from cli.help_layout import SectionedCommand
from cli.options import ParsedType, example
from cli.service_urls import forwards_or_warning
from covey.builds.builder import find_builder
from covey.builds.builder_process import Build
from covey.client.host import Host
from covey.model.quantity import size_bytes
from covey.parse import build_options


@click.command(
    cls=SectionedCommand,
    headings=option_headings.BUILD,
    epilog=example(
        "covey build -t web:2 .",
        "covey build -t web:2 -f docker/Dockerfile --target app --build-arg VERSION=2 .",
        "covey build -t web:2 --secret id=token,env=TOKEN - <context.tar",
    ),
)
@click.argument("context", metavar="PATH|URL|-")
@click.option(
    "-t",
    "--tag",
    "names",
    multiple=True,
    type=ParsedType("name", build_options.tag),
    help="Name of the image in the cluster; repeatable.",
)
@click.option(
    "-f",
    "--file",
    "dockerfile",
    default="",
    metavar="FILE",
    help="The Dockerfile, or - for standard input. [default: PATH/Dockerfile]",
)
@click.option(
    "--build-arg",
    multiple=True,
    metavar="NAME[=VALUE]",
    help="Set an ARG; without a value, to that of the variable. Repeatable.",
)
@click.option("--target", metavar="STAGE", help="Build only up to this stage.")
@click.option("--no-cache", is_flag=True, help="Do not use the build cache.")
@click.option("--pull", is_flag=True, help="Pull the base images even if the builder has them.")
@click.option(
    "--platform",
    type=ParsedType("platform", build_options.platform),
    help="The platform, such as linux/arm64. [default: this machine's if a node has it, else that of most nodes]",
)
@click.option("--label", multiple=True, metavar="KEY=VALUE", help="Set a label of the image; repeatable.")
@click.option(
    "--secret",
    multiple=True,
    metavar="id=ID,src=FILE|env=NAME",
    help="A secret for RUN --mount=type=secret; repeatable.",
)
@click.option(
    "--ssh",
    multiple=True,
    metavar="default|ID=PATH",
    help="An agent or a key for RUN --mount=type=ssh; repeatable.",
)
@click.option("--network", metavar="default|host|none", help="The network of RUN steps.")
@click.option(
    "--add-host",
    multiple=True,
    metavar="NAME:ADDRESS",
    help="Add a line to /etc/hosts of RUN steps; repeatable.",
)
@click.option(
    "--build-context",
    multiple=True,
    metavar="NAME=PATH",
    help="Additional build context, for COPY --from=NAME; repeatable.",
)
@click.option(
    "--shm-size",
    type=ParsedType("size", lambda text: str(size_bytes(text))),
    help="Size of /dev/shm in RUN steps.",
)
@click.option(
    "--iidfile",
    type=click.Path(dir_okay=False, writable=True),
    help="Write the id of the image to this file.",
)
@click.option(
    "-q",
    "--quiet",
    is_flag=True,
    help="Print only the id of the image, and the builder's output if it fails.",
)
@click.pass_obj
def build(
    host: Host,
    /,
    context: str,
    names: tuple[str, ...],
    dockerfile: str,
    pull: bool,
    iidfile: str | None,
    quiet: bool,
    **flags: Any,
) -> None:
    """Build an image from a Dockerfile, and load it into the cluster.

    It is built on this machine, by buildah or else by Docker; COVEY_BUILDER=docker prefers Docker. No registry is needed.
    """
    wanted = Build(context, tuple(dict.fromkeys(names)), dockerfile, pull=pull, flags=flags)
    as_usage_error(wanted.find_dockerfile)
    builder = find_builder(os.environ)
    built_id = build_for_nodes(
        host, builder, wanted, nodes_platform(host), forwards_or_warning(host), quiet=quiet
    )
    image_id, _ = load_built(host, builder, built_id, wanted.names, quiet=quiet)
    if iidfile:
        try:
            with open(iidfile, "w") as file:
                file.write(image_id)
        except OSError as error:
            raise click.FileError(iidfile, error.strerror) from error
    if quiet:
        echo(image_id)
    elif not names:
        short = image_id.removeprefix("sha256:")[:12]
        print_notes([f"the image has no name; to run it, give it one: covey image tag {short} NAME"])
