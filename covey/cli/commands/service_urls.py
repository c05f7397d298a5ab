"""Prints where the services of a dev cluster answer on this machine."""

from collections.abc import Collection

from click import echo

from covey.client.host import Host
from covey.client.localhost import LocalhostForwards, localhost_forwards
from covey.errors import Unavailable

from ..app import print_warnings


def print_urls(host: Host, services: Collection[str], *, err: bool = False) -> None:
    """Print a line for each published port of the services with these names; nothing unless it is a dev cluster."""
    forwards = forwards_or_warning(host)
    for port in forwards.ports if forwards else ():
        if port.service in services:
            echo(port, err=err)


def forwards_or_warning(host: Host) -> LocalhostForwards | None:
    """Return what a dev cluster forwards. If it has ceased to, warn: the command can do its work without."""
    try:
        return localhost_forwards(host)
    except Unavailable as error:
        print_warnings([str(error)])
        return None
