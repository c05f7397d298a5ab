"""Checks the rules of a project, and follows them."""

import asyncio
import dataclasses
import os
import re
from collections.abc import Collection, Coroutine, Iterator
from contextlib import aclosing
from typing import Any

from click import echo
from msgspec.structs import replace

from cli.app import print_notes, print_warnings
from cli.compose import LoadedStack
from cli.compose.problems import in_order
from cli.compose.stack import ComposeService, ComposeWatchRule
from cli.deploy.reading import ReadStack
from cli.deploy.refused_files import warnings_before_errors
from covey.builds.contexts import ignore_rules
from covey.builds.patterns import IgnoreRules
from covey.client.cluster import connect
from covey.client.manager_connection import open_manager
from covey.errors import InvalidArgument
from covey.io.waiting import Broadcast, cancel_and_wait, within
from covey.model.names import listed

from ..project import ComposeProject
from .changes import ServiceChanges
from .file_events import changed_paths
from .file_tree import FileTree
from .replacements import Replacements
from .rules import WatchRule
from .start_holds import NodeHolds
from .task_sync import TaskSync

_HOLDS_TIMEOUT_S = 5.0  # then watching begins without the nodes that have not answered


class WatchSession:
    """Watches for these services, or for all. Make it before the build: what changes from then on is taken in.

    Raises `StackError` for wrong rules, and `InvalidArgument` if there are none.
    """

    def __init__(self, project: ComposeProject, loaded: LoadedStack, keys: Collection[str] = ()) -> None:
        self._project = project
        self._trees = [(key, FileTree(rule)) for key, rule in watch_rules(loaded, keys)]
        self.changes = {key: ServiceChanges() for key, _ in self._trees}
        self._built = {key for key in self.changes if loaded.stack.services[key].build}
        self._changed = Broadcast()
        for key, tree in self._trees:
            if tree.rule.said.initial_sync:
                everything = {path: (None, state) for path, state in tree.states.items()}
                self.changes[key].record(tree.rule, everything, only_files=True)

    def with_builds(self, read: ReadStack) -> ReadStack:
        """Return a project whose watched services are always built, as their files may have changed meanwhile."""
        stack = read.loaded.stack
        built = {key: replace(stack.services[key], pull_policy="build") for key in self._built}
        stack = replace(stack, services=stack.services | built)
        return dataclasses.replace(read, loaded=replace(read.loaded, stack=stack))

    async def run(self, meanwhile: Coroutine[Any, Any, object]) -> None:
        """Watch until cancelled. It does not wait for `meanwhile`: a change may be what lets the services start."""
        host, prefix = self._project.host, f"{self._project.name}_"
        async with open_manager(host) as channel, connect(host) as cluster:
            replacements = Replacements(self._project, channel, cluster)
            syncs = {
                prefix + key: TaskSync(channel, prefix + key, key, changes, self._changed)
                for key, changes in self.changes.items()
            }
            synced = {prefix + key for key, tree in self._trees if tree.rule.said.syncs}
            holds = NodeHolds(channel, {name: syncs[name].before_start for name in synced})
            parts = [
                meanwhile,
                holds.run(),
                self._follow_files(holds.ready),
                *(each.run() for each in syncs.values()),
                *(replacements.follow(key, changes, self._changed) for key, changes in self.changes.items()),
            ]
            running = [asyncio.create_task(each) for each in parts]
            try:
                await asyncio.wait(running, return_when=asyncio.FIRST_EXCEPTION)
            finally:
                await cancel_and_wait(*running, reraise=True)

    async def _follow_files(self, holding: asyncio.Event) -> None:
        await within(_HOLDS_TIMEOUT_S, holding.wait())
        is_first = True
        async with aclosing(changed_paths([tree for _, tree in self._trees])) as batches:
            async for paths in batches:
                for key, tree in self._trees:
                    self.changes[key].record(tree.rule, await asyncio.to_thread(tree.look_at, paths))
                self._changed.notify()
                if is_first:
                    echo(
                        f"Watching the files of {listed(sorted(self.changes), 20)}; press Ctrl-C to stop.",
                        err=True,
                    )
                is_first = False

    def note_end(self) -> None:
        """Say which services have files that their next tasks will lack."""
        synced = {key for key, changes in self.changes.items() if changes.version}
        for keys, remedy in (
            (synced & self._built, "`covey compose up --build` adds them to the image"),
            (synced - self._built, "with `initial_sync: true`, the next watch copies them again"),
        ):
            if keys:
                print_notes([f"new tasks of {listed(sorted(keys))} will not get the synced files; {remedy}"])


def watch_rules(loaded: LoadedStack, keys: Collection[str]) -> list[tuple[str, WatchRule]]:
    """Return the rules of these services, or of all, each with the key of its service."""
    problems, found = loaded.problems.of_watch, list[tuple[str, WatchRule]]()
    for key, service in loaded.stack.services.items():
        if service.develop is None or (keys and key not in keys):
            continue
        path = ("services", key, "develop")
        place = loaded.problems.place_of(path)
        for said in service.develop.watch:
            with problems.collect(place, path):
                found.append((key, rule := _rule(service, said)))
                for doubt in _doubts(service, rule):
                    problems.warn(place, path, doubt)
    with warnings_before_errors():
        problems.check()
    print_warnings(map(str, in_order(problems.warnings)))
    if not found:
        raise InvalidArgument(
            f"there is nothing to watch for {listed(list(keys or loaded.stack.services))}; give a service rules, such as "
            "`develop: {watch: [{action: sync, path: ./src, target: /app}]}`"
        )
    return found


def _rule(service: ComposeService, said: ComposeWatchRule) -> WatchRule:
    if said.action == "rebuild" and service.build is None:
        raise InvalidArgument("the action rebuild needs a build section; add it, or use sync+restart")
    if re.search(r"[*?]", said.path) and not os.path.exists(said.path):
        raise InvalidArgument(
            f"{said.path} has a wildcard; write its folder into path, and the pattern into include"
        )
    context, patterns = "", list[IgnoreRules]()
    if service.build and os.path.isdir(service.build.context):
        context = os.path.realpath(service.build.context)
        try:
            patterns = ignore_rules(context, os.path.join(context, service.build.dockerfile or "Dockerfile"))
        except OSError as error:
            raise InvalidArgument(f"cannot read {error.filename}: {error.strerror}") from error
    binds = [os.path.normpath(each.target) for each in service.volumes if each.type == "bind"]
    return WatchRule(replace(said, path=os.path.realpath(said.path)), context, patterns, binds)


def _doubts(service: ComposeService, rule: WatchRule) -> Iterator[str]:
    """Yield why a rule may not do what its author expects."""
    path, target = rule.said.path, rule.said.target
    if not os.path.exists(path):
        yield f"{path} does not exist yet; it will be watched once it does"
    elif os.path.isdir(path) and not rule.enters(path):
        yield f".dockerignore excludes all of {path}, so nothing in it is watched; add a line with ! for it there"
    if rule.said.syncs and rule.target_of(path) is None:
        yield f"nothing is copied to {target}, which is in a bind mount; remove the mount or the rule"
    elif rule.said.syncs and service.read_only:
        yield f"the service is read_only, so files can be copied to {target} only if that is in a volume or tmpfs"
