"""The options for storing the cluster state in etcd."""

from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

import click

from covey.client.daemon import StoreOptions

F = TypeVar("F", bound=Callable[..., Any])

_FILE = click.Path(exists=True, dir_okay=False, path_type=Path)
_URL = ("--store", "store_url")
_URL_FORM = "etcd://HOST[:PORT],..."
_OPTIONS = {
    "url": click.option(
        *_URL,
        metavar=_URL_FORM,
        help="Store the cluster state in this etcd cluster instead of on the managers.",
    ),
    "ca_file": click.option(
        "--store-ca",
        "store_ca_file",
        type=_FILE,
        help="CA certificate of the etcd servers. It turns on TLS.",
    ),
    "certificate_file": click.option(
        "--store-cert", "store_certificate_file", type=_FILE, help="Client certificate for etcd."
    ),
    "key_file": click.option(
        "--store-key", "store_key_file", type=_FILE, help="Private key of the client certificate."
    ),
    "username": click.option("--store-user", "store_username", metavar="NAME", help="User name for etcd."),
    "password_file": click.option(
        "--store-password-file", "store_password_file", type=_FILE, help="File with the password for etcd."
    ),
    "prefix": click.option(
        "--store-prefix",
        "store_prefix",
        metavar="KEY",
        help="Prefix of all keys in etcd. [default: /covey]",
    ),
}


def etcd_options(command: F) -> F:
    """Add the options to a command."""
    for option in reversed(_OPTIONS.values()):
        command = option(command)
    return command


def etcd_access_options(command: F) -> F:
    """Add the options that can be changed later: all but the prefix."""
    url = click.option(*_URL, metavar=_URL_FORM, required=True, help="The members of the etcd cluster.")
    for name, option in reversed((_OPTIONS | {"url": url}).items()):
        command = command if name == "prefix" else option(command)
    return command


def store_options(options: dict[str, Any]) -> StoreOptions | None:
    """Remove these options from `options` and return them, or None without etcd. Raises `click.UsageError`."""
    found = {name: options.pop(f"store_{name}", None) for name in _OPTIONS}
    # Symbolic links are not resolved: certificates are often renewed by changing one.
    given = {
        name: str(value.absolute() if isinstance(value, Path) else value)
        for name, value in found.items()
        if value
    }
    if not given and found["url"] is None:
        return None
    if "url" not in given:
        raise click.UsageError("the --store-... options need an etcd cluster; add --store etcd://HOST:2379")
    return StoreOptions(**given)
