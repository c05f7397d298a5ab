"""The project that a command of `covey compose` means: its files on this machine, and its stack in the cluster."""

import os
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

import click

from cli.app import print_notes, run
from cli.compose import (
    DeployScope,
    LoadedStack,
    Project,
    ProjectOptions,
    find_project,
    load_project,
    project_name,
    read_file,
)
from cli.compose.files import STANDARD_INPUT
from cli.deploy.makers import check_maker
from cli.deploy.refused_files import warnings_before_errors
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.views import ServiceDetail
from covey.errors import NotFound
from covey.model.names import listed
from covey.model.stacks import StackMaker, maker_of, stack_of

OPTIONS_KEY = "cli.compose"
"""Where the group leaves its `ProjectOptions` in the context's `meta`."""


@dataclass(frozen=True)
class ComposeProject:
    """A project and the cluster that it is for. Its services are called by their keys: `web` is `shop_web`."""

    host: Host
    project: Project
    options: ProjectOptions

    @classmethod
    def of(cls, ctx: click.Context) -> "ComposeProject":
        """Find the project by the options of the group, the variables and the working directory."""
        options: ProjectOptions = ctx.meta[OPTIONS_KEY]
        return cls(ctx.obj, find_project(options, os.environ, read_file, os.getcwd()), options)

    @cached_property
    def name(self) -> str:
        """The name of the stack."""
        return project_name(self.project, self._read)

    @cached_property
    def _files(self) -> dict[str, bytes | None]:
        return {}

    def _read(self, path: str, required: bool = True) -> bytes | None:
        """Read each file once, as standard input cannot be read again."""
        if self._files.get(path) is None:
            self._files[path] = read_file(path, required)
        return self._files[path]

    def command_line(self) -> tuple[list[str], bytes]:
        """Return the first arguments, and the input, with which another `covey compose` means this project."""
        host, options = self.host, self.options
        return [
            f"--host={host.remote or f'unix://{host.daemon_socket}'}",
            "compose",
            f"--project-name={self.name}",
            f"--project-directory={options.directory}",
            *(f"--file={each}" for each in options.files),
            *(f"--env-file={each}" for each in options.env_files),
            *(f"--profile={each}" for each in options.profiles),
        ], self._files.get(STANDARD_INPUT) or b""

    def load(self, keys: Collection[str] = (), deploy: DeployScope | None = None) -> LoadedStack:
        """Read the files, with these services whatever their profiles. Raises `NotFound` if one is not in them."""
        with warnings_before_errors():
            loaded = load_project(self.project, self._read, keys, deploy)
        known = [*loaded.stack.services, *loaded.left_out]
        if missing := [key for key in keys if key not in known]:
            raise NotFound(
                f"the Compose files define no service {missing[0]!r}; they define {listed(known, 20) or 'none'}"
            )
        return loaded

    async def present(self, cluster: ClusterClient) -> dict[str, ServiceDetail]:
        """Return the services that the stack has, by their keys. One-off tasks are none."""
        found = (
            each for each in await cluster.services() if stack_of(each.revision.spec.labels) == self.name
        )
        services = (each for each in found if each.revision.spec.one_off is None)
        return {each.service.name.removeprefix(f"{self.name}_"): each for each in services}

    async def to_read(self, cluster: ClusterClient, keys: Sequence[str]) -> list[ServiceDetail]:
        """Return these services, or all, for a command that changes nothing. Notes if they are not a project's."""
        present = await self.present(cluster)
        if any(maker_of(each.revision.spec.labels) is StackMaker.STACK for each in present.values()):
            print_notes([f"stack {self.name} was not made by `covey compose`"])
        if not present and not keys:
            print_notes([self._not_up()])
            return []
        return self._chosen(present, keys)

    async def check_maker(self, cluster: ClusterClient, *, take_over: bool) -> None:
        """Refuse a stack of `covey stack`, unless it is to be taken over."""
        if not take_over:
            await check_maker(cluster, self.name, StackMaker.COMPOSE)

    def to_change(self, keys: Sequence[str], *, take_over: bool) -> list[ServiceDetail]:
        """Return these services, or all, after `check_maker`."""

        async def work() -> list[ServiceDetail]:
            async with connect(self.host) as cluster:
                present = await self.present(cluster)
                await self.check_maker(cluster, take_over=take_over)
                return self._chosen(present, keys)

        return run(work)

    def _chosen(self, present: Mapping[str, ServiceDetail], keys: Sequence[str]) -> list[ServiceDetail]:
        if not present:
            raise NotFound(self._not_up())
        if missing := [key for key in keys if key not in present]:
            raise NotFound(
                f"project {self.name} has no service {missing[0]!r} in the cluster, only {listed(sorted(present), 20)}; "
                f"if it is in the files, `covey compose up -d {missing[0]}` starts it"
            )
        return [present[key] for key in dict.fromkeys(keys or sorted(present))]

    def _not_up(self) -> str:
        return f"project {self.name} has no services in the cluster; `covey compose up` starts them"
