"""Brings the services of a project up, for `up`, `run` and `watch`."""

import asyncio
import dataclasses
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from functools import partial

from click import echo
from msgspec.structs import replace

from cli.app import print_notes, print_warnings, run
from cli.compose import DeployScope
from cli.deploy.build_scope import Builds
from cli.deploy.deployment import orphans, prepare_stack, print_messages, print_plan, send_stack
from cli.deploy.grants import GrantChanges
from cli.deploy.mounted_files import mounted_file_notes
from cli.deploy.prerequisites import make_relative_binds
from cli.deploy.reading import ReadStack, converted_stack
from cli.deploy.rollback import print_mixed_releases
from cli.deploy.wait import Shows, report_stack
from cli.service_urls import print_urls
from cli.show.stacks import done_lines, left_over
from covey.client.cluster import ClusterClient, connect
from covey.client.localhost import is_dev_cluster
from covey.client.retry import retry_on_conflict
from covey.client.views import (
    ResolveImages,
    ServiceDetail,
    StackAction,
    StackDeployment,
    StackStep,
)
from covey.errors import InvalidArgument, NotFound
from covey.model.objects import Task
from covey.model.services.replicas import scale_spec
from covey.model.specs import files_of
from covey.model.stacks import StackMaker, StackSpecs

from .data import marked, note_tied_services, with_data_kept
from .project import ComposeProject

ENDED_POLL_S = 1.0  # while the logs are followed


def read_project(
    project: ComposeProject,
    keys: Sequence[str],
    grants: GrantChanges,
    deploy: DeployScope,
    *,
    take_over: bool,
) -> ReadStack:
    """Read the files of a project. Refuses at once, before anything is built, a stack that is not its own."""
    loaded = project.load(keys, deploy)

    async def check() -> None:
        async with connect(project.host) as cluster:
            await project.check_maker(cluster, take_over=take_over)

    run(check)
    read = converted_stack(project.host, loaded, loaded.stack.name, grants)
    return dataclasses.replace(
        read, specs=replace(read.specs, maker=StackMaker.COMPOSE, takes_over=take_over)
    )


def with_only(read: ReadStack, keys: Collection[str]) -> ReadStack:
    """Return a project of which only these services are deployed, with the networks and files that they use."""
    names = {f"{read.name}_{key}" for key in keys}
    services = tuple(each for each in read.specs.services if each.name in names)
    networks = {network.target for each in services for network in each.task.networks}
    files = {reference.file for each in services for reference in files_of(each)}
    files |= {each.endpoint.route_login for each in services}
    specs = replace(
        read.specs,
        services=services,
        networks=tuple(each for each in read.specs.networks if each.name in networks),
        files=tuple(each for each in read.specs.files if each.spec.name in files),
        external_networks=tuple(each for each in read.specs.external_networks if each in networks),
    )
    stack = read.loaded.stack
    others = {key: each for key, each in stack.services.items() if key not in keys}
    stack = replace(stack, services={key: stack.services[key] for key in keys})
    loaded = replace(read.loaded, stack=stack, left_out=(*read.loaded.left_out, *others), unchosen=others)
    return ReadStack(read.name, loaded, specs)


def scaled(read: ReadStack, replicas: Mapping[str, int]) -> ReadStack:
    """Give services, by their keys, these numbers of replicas. Refuses a project without services."""
    if not read.specs.services:
        remedy = "choose a profile with --profile" if read.loaded.left_out else "add a service to them"
        raise InvalidArgument(f"the files have no service to start; {remedy}")
    services = {each.name: each for each in read.specs.services}
    for key, count in replicas.items():
        if (name := f"{read.name}_{key}") not in services:
            raise InvalidArgument(
                f"--scale {key}={count}: {key!r} is not one of the services that this command starts"
            )
        services[name] = scale_spec(services[name], count)
    return dataclasses.replace(read, specs=replace(read.specs, services=tuple(services.values())))


def resolution(read: ReadStack, pull: str) -> ResolveImages:
    """Say when registries are asked. As in Compose, a tag keeps its image unless a flag or the files want a newer one."""
    wanted = pull == "policy" and any(
        each.pull_policy == "always" for each in read.loaded.stack.services.values()
    )
    if pull == "always" or wanted:
        return ResolveImages.ALWAYS
    return ResolveImages.NEVER if pull == "never" else ResolveImages.CHANGED


def print_dry_run(
    project: ComposeProject,
    read: ReadStack,
    builds: Builds,
    resolve: ResolveImages,
    *,
    removes: bool,
    recreates: bool,
    renews: bool,
) -> None:
    """Print what `bring_up` would build and change."""
    prunes = removes and not read.loaded.left_out
    specs = marked(project.host, read, read.specs, recreates=recreates, renews=renews)
    print_plan(project.host, dataclasses.replace(read, specs=specs), builds, resolve, prune=prunes)


def prepared(project: ComposeProject, read: ReadStack, builds: Builds) -> StackSpecs:
    """Make the folders and images that the services need. Returns the specs to send."""
    if is_dev_cluster(project.host):
        make_relative_binds(read.name, read.loaded, read.specs)
    return prepare_stack(project.host, read, builds, quiet=False)


def bring_up(
    project: ComposeProject,
    read: ReadStack,
    specs: StackSpecs,
    resolve: ResolveImages,
    *,
    removes: bool = False,
    recreates: bool = False,
    renews: bool = False,
    asks: bool = True,
    quiet: bool = False,
) -> StackDeployment:
    """Deploy specs, and start what is stopped or has ended. The result has only the steps of these services."""
    prunes = removes and not read.loaded.left_out  # managers would also remove what is only left out
    specs = with_data_kept(
        project.host, read, specs, resolve, prunes=prunes, recreates=recreates, renews=renews, asks=asks
    )
    done = send_stack(project.host, read.name, specs, resolve, prune=prunes)
    print_messages(done, read, prunes=removes)
    if not quiet or any(step.action is not StackAction.KEEP for step in done.steps):
        echo("\n".join(done_lines(read.name, done)), err=True)
        print_notes(mounted_file_notes(specs, done))
    note_tied_services(project.host, done.steps)
    others = left_over(done, specs)

    async def work() -> list[StackStep]:
        async with connect(project.host) as cluster:
            for orphan in orphans(done, read) if removes and not prunes else ():
                await cluster.remove_service(orphan.id, warn=print_warnings)
                echo(f"Removed service {orphan.name}", err=True)
            own = (step for step in done.steps if step.kind == "service" and step not in others)
            return [await retry_on_conflict(partial(_started, cluster, step, recreates)) for step in own]

    return replace(done, steps=tuple(run(work)))


async def _started(cluster: ClusterClient, step: StackStep, recreates: bool) -> StackStep:
    """Start a service that is stopped, or whose tasks have all ended for good, as Compose starts its containers."""
    if step.action is StackAction.CREATE:
        return step
    detail = await cluster.get_service(step.id)
    service, spec = detail.service, detail.revision.spec
    if service.stopped:
        await cluster.start_service(service.id, warn=print_warnings)
        echo(f"Started service {step.name}", err=True)
        return replace(step, action=StackAction.UPDATE)
    if step.replaces_tasks or service.hold:
        return step
    tasks = await cluster.tasks(service_id=service.id)
    if not recreates and (
        spec.mode.kind.job or not (detail.desired and tasks and _have_ended(detail, tasks))
    ):
        return step
    print_warnings(await cluster.update_service(service.id, service.meta.version, spec, force=True))
    echo(f"Restarted service {step.name}", err=True)
    return replace(step, replaces_tasks=True, revision_before=detail.revision.number)


def _have_ended(detail: ServiceDetail, tasks: Sequence[Task]) -> bool:
    """Return whether no task of a service runs, and none will."""
    if detail.revision.spec.schedule is not None and not detail.service.stopped:
        return False
    if detail.revision.spec.mode.kind.job:
        return all(task.status.state.terminal for task in tasks)
    return all(task.status.state.terminal and not task.desired_state.wants_up for task in tasks)


async def wait_ended(cluster: ClusterClient, service_id: str) -> None:
    """Wait until a service has ended or is removed. Single requests outlast an election, and a watch would not."""
    with suppress(NotFound):
        while True:
            if _have_ended(await cluster.get_service(service_id), await cluster.tasks(service_id=service_id)):
                return
            await asyncio.sleep(ENDED_POLL_S)


async def report_outcome(project: ComposeProject, cluster: ClusterClient, done: StackDeployment) -> bool:
    """Wait and report as `up -d` does, but without showing progress. Returns whether the deploy is good."""
    is_good = await report_stack(
        cluster, project.name, done.steps, Shows.SUMMARY, judges=True, release=done.release
    )
    if not is_good:
        await print_mixed_releases(cluster, project.name, done.release)
    print_urls(project.host, [step.name for step in done.steps])
    return is_good
