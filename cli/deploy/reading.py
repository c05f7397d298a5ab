"""Reads stack files, and turns them into the specs of a deploy."""

import dataclasses
import os
from collections.abc import Mapping, Sequence

import click
from msgspec.structs import replace

from cli.compose import DeployScope, LoadedStack, convert, load_stack, read_file
from cli.find_registry_login import find_registry_login
from covey.client.host import Host
from covey.model.images import reference
from covey.model.names import name_fault
from covey.model.stacks import StackSpecs

from .grants import GrantChanges, find_grants
from .refused_files import warnings_before_errors


@dataclasses.dataclass(frozen=True, slots=True)
class ReadStack:
    """A stack as its files have it, and as specs. `without_login` has the warning for each registry that gets none."""

    name: str
    loaded: LoadedStack
    specs: StackSpecs
    without_login: Mapping[str, str] = dataclasses.field(default_factory=dict[str, str])


def read_stack(
    host: Host, files: Sequence[str], name: str | None, grants: GrantChanges, *, takes_over: bool = False
) -> ReadStack:
    """Read stack files. Their warnings come with the deploy or the plan."""
    with warnings_before_errors():
        loaded = load_stack(files, os.environ, read_file, os.getcwd(), name or "", DeployScope())
    read = converted_stack(host, loaded, name or loaded.stack.name, grants)
    return dataclasses.replace(read, specs=replace(read.specs, takes_over=takes_over))


def converted_stack(host: Host, loaded: LoadedStack, name: str, grants: GrantChanges) -> ReadStack:
    """Turn a loaded stack into specs."""
    if not name:
        raise click.UsageError(
            "the stack has no name; write one after the options, or `name: shop` into the file"
        )
    if fault := name_fault(name):
        raise click.UsageError(f"the stack name {name!r} {fault}")
    with warnings_before_errors():
        specs = convert(loaded, name, read_file, find_grants(host, name, loaded.stack, grants))
    return ReadStack(name, loaded, specs)


def with_logins(read: ReadStack, *, builds_all: bool) -> ReadStack:
    """Add the logins for the registries of the images, except for those that are built."""
    defined = read.loaded.stack.services.items()
    built = {f"{read.name}_{key}" for key, each in defined if each.build and (builds_all or not each.image)}
    specs = read.specs
    images = sorted({spec.task.container.image for spec in specs.services if spec.name not in built})
    logins = {image: find_registry_login(image) for image in images}
    missing = {
        reference.parse(image).registry: text for image, (login, text) in logins.items() if login is None
    }
    services = []
    for spec in specs.services:
        login, _ = logins.get(spec.task.container.image, (None, ""))
        container = replace(spec.task.container, registry_auth=login)
        services.append(replace(spec, task=replace(spec.task, container=container)))
    return dataclasses.replace(read, specs=replace(specs, services=tuple(services)), without_login=missing)
