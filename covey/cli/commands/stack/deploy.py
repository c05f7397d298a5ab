"""`covey stack deploy` and `covey stack diff`."""

import dataclasses
import os
from collections.abc import Collection, Iterator, Mapping, Sequence

import click
from click import echo
from msgspec.structs import replace

from covey.cli import option_headings
from covey.cli.app import SomeFailedError, print_notes, print_warnings, run
from covey.cli.cluster_warnings import warn_of_cluster
from covey.cli.deploy.builds import Builds, with_built_images, with_planned_images
from covey.cli.deploy.file_warnings import FileWarnings
from covey.cli.deploy.grants import GrantChanges, find_grants, grant_options
from covey.cli.deploy.makers import check_maker, take_over_option
from covey.cli.deploy.prerequisites import (
    check_external,
    check_own_volumes,
    check_relative_binds,
    warn_of_external_volumes,
    warn_of_written_folders,
)
from covey.cli.deploy.remove import wait_for_networks
from covey.cli.deploy.wait import wait_for_stack
from covey.cli.find_registry_login import find_registry_login
from covey.cli.help_layout import SectionedCommand
from covey.cli.options import EnumChoice, detach, example
from covey.cli.plan_option import plan_option, show_values_option, shown_steps
from covey.cli.risk_option import accept_risk_option
from covey.cli.service_urls import print_routes, print_urls
from covey.cli.show.stacks import done_lines, left_over, stack_plan_text
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.localhost import is_dev_cluster
from covey.client.views import ResolveImages, ServiceDetail, StackAction, StackDeployment, StackStep
from covey.compose import DeployScope, LoadedStack, convert, load_stack, read_file
from covey.model import reference
from covey.model.names import name_fault
from covey.model.routes import route_key
from covey.model.specs import ServiceSpec
from covey.model.stacks import StackMaker, StackSpecs, stack_of

from .files import compose_files, warnings_before_errors
from .rollback import report_mixed_releases, report_without_release

_name = click.argument("name", metavar="[STACK]", required=False)
_prune = click.option(
    "--prune", is_flag=True, help="Remove services that are no longer in the Compose files."
)
_resolve_image = click.option(
    "--resolve-image",
    type=EnumChoice(ResolveImages),
    default="always",
    show_default=True,
    help="When to look up the digests of images: at every deployment, only for changed images, or never.",
)
_with_registry_auth = click.option(
    "--with-registry-auth", is_flag=True, help="Send your registry logins to the nodes, for private images."
)


@dataclasses.dataclass(frozen=True, slots=True)
class ReadStack:
    """A stack as its files have it, and as specs. `without_login` has the warning for each registry that gets none."""

    name: str
    loaded: LoadedStack
    specs: StackSpecs
    without_login: Mapping[str, str] = dataclasses.field(default_factory=dict[str, str])


@click.command(
    cls=SectionedCommand,
    headings=option_headings.STACK_DEPLOY,
    epilog=example(
        "covey stack deploy -c stack.yml shop",
        "covey stack deploy -c compose.yaml --build shop",
        "covey stack deploy -c base.yml -c production.yml --prune shop",
        "covey stack deploy -c stack.yml --allow host-network home",
        "covey stack deploy --plan -c stack.yml shop",
    ),
)
@_name
@compose_files
@click.option(
    "--build", is_flag=True, help="Build the images of the services that have `build`, and load them first."
)
@_prune
@grant_options
@take_over_option
@_resolve_image
@_with_registry_auth
@plan_option
@show_values_option
@detach
@click.option(
    "--rollback-on-failure",
    "restores",
    is_flag=True,
    help="Roll the release back if it fails, also after Ctrl-C. Services are then removed (--prune) only after it runs.",
)
@click.option("-q", "--quiet", is_flag=True, help="Do not show progress.")
@accept_risk_option
@click.pass_obj
def deploy(
    host: Host,
    name: str | None,
    files: Sequence[str],
    build: bool,
    prune: bool,
    allow: Sequence[str],
    revoke: Sequence[str],
    take_over: bool,
    resolve_image: ResolveImages,
    with_registry_auth: bool,
    planned: bool,
    detach: bool,
    restores: bool,
    quiet: bool,
) -> None:
    """Create or update a stack from its files.

    Only what differs is changed, all or nothing. STACK is not needed if the files have a `name`.
    """
    if detach and restores:
        raise click.UsageError("--detach and --rollback-on-failure cannot be combined; leave out --detach")
    read = read_stack(host, files, name, GrantChanges(allow, revoke, prune), takes_over=take_over)
    if with_registry_auth:
        services = read.loaded.stack.services.items()
        built = {f"{read.name}_{key}" for key, each in services if each.build and (build or not each.image)}
        read = _with_logins(read, built)
    builds = Builds.ALL if build else Builds.NEEDED
    if planned:
        print_plan(host, read, builds, resolve_image, prune=prune)
        return
    deploy_stack(
        host,
        read,
        builds=builds,
        resolve_image=resolve_image,
        prune=prune,
        detach=detach,
        restores=restores,
        quiet=quiet,
    )


def deploy_stack(
    host: Host,
    read: ReadStack,
    *,
    builds: Builds = Builds.NEEDED,
    resolve_image: ResolveImages = ResolveImages.ALWAYS,
    prune: bool = False,
    detach: bool = False,
    restores: bool = False,
    quiet: bool = False,
) -> None:
    """Build and load what `builds` says, deploy the stack, wait for it, and print what runs where."""
    name, specs = read.name, prepare_stack(host, read, builds, quiet=quiet)
    done = send_stack(host, name, specs, resolve_image, prune=prune, rolls_back=restores)
    print_messages(done, read, prunes=prune)
    if not quiet:
        echo("\n".join(done_lines(name, done)))
    others = left_over(done, specs)
    own = [step for step in done.steps if step not in others]
    is_left_to_leader = restores and done.release > 0
    goes_on = (
        f"If release {done.release} fails, it is still rolled back."
        if done.release
        else "Nothing will be pruned."
    )
    if not detach and not wait_for_stack(
        host,
        name,
        own,
        quiet=quiet,
        judges=True,
        release=done.release,
        rolls_back=is_left_to_leader,
        interrupted=goes_on if restores else "",
    ):
        if not done.release:
            report_without_release(host, name, restores=restores)
        report_mixed_releases(host, name, done.release)  # a rollback does not undo earlier failed deploys
        raise SomeFailedError
    if prune and restores and others and not is_left_to_leader:
        _remove_others(host, name, specs, done.warnings, quiet=quiet)
    if not quiet:
        print_urls(host, {spec.name for spec in specs.services})
        print_routes(host, specs.services)


def _remove_others(host: Host, name: str, specs: StackSpecs, warned: Sequence[str], *, quiet: bool) -> None:
    pruned = send_stack(host, name, specs, ResolveImages.NEVER, prune=True)
    print_warnings([each for each in pruned.warnings if each not in warned])
    if not quiet:
        echo("\n".join(done_lines(name, pruned)))


def prepare_stack(host: Host, read: ReadStack, builds: Builds, *, quiet: bool) -> StackSpecs:
    """Warn of the files, check what the stack needs of nodes, and build what `builds` says. Returns the specs to send."""

    async def check() -> None:
        if any(each.build for each in read.loaded.stack.services.values()) and not read.specs.takes_over:
            async with connect(host) as cluster:  # a build would move the names of the other's images
                await check_maker(cluster, read.name, read.specs.maker)
        await check_relative_binds(host, read.name, read.loaded, read.specs)
        await check_own_volumes(host, read.specs)
        await warn_of_external_volumes(host, read.specs)

    _warn_of_files(read, warnings := FileWarnings(host, read.name))
    run(check)
    if read.specs.maker is StackMaker.STACK:
        warn_of_written_folders(read.loaded, read.specs)
    specs = with_built_images(host, read.name, read.loaded, read.specs, builds, warnings, quiet=quiet)
    return replace(specs, known_warnings=tuple(sorted(warnings.digests)))


def _warn_of_files(read: ReadStack, warnings: FileWarnings) -> None:
    loaded = read.loaded
    warnings.warn(loaded.warnings)
    if loaded.from_dotenv:
        warnings.note_if_new(
            f"from the file .env, which Docker does not read: {', '.join(loaded.from_dotenv)}"
        )
    for registry, text in read.without_login.items():
        warnings.warn_if_new(text, f"no login for {registry}")


def send_stack(
    host: Host, name: str, specs: StackSpecs, resolve: ResolveImages, *, prune: bool, rolls_back: bool = False
) -> StackDeployment:
    """Have the managers deploy the specs. Returns what they did.

    If the release `rolls_back` on failure, the leader prunes only once it runs.
    """

    async def work() -> StackDeployment:
        async with connect(host) as cluster:
            await warn_of_cluster(host, cluster)
            # A stack of this name may just have been removed. Its networks stay until its last tasks have ended.
            await wait_for_networks(cluster, {network.name for network in specs.networks})
            await check_external(cluster, specs)
            present = await cluster.services() if prune and rolls_back else []
            wanted = replace(
                specs, services=(*specs.services, *_without_moved_endpoints(name, specs, present))
            )
            later = [spec.name for spec in _leaving(name, specs, present)]
            return await cluster.deploy_stack(
                name,
                wanted,
                resolve,
                prune=prune and not rolls_back,
                _rolls_back=rolls_back,
                _prunes_later=later,
                _warn_first=print_warnings,
            )

    return run(work)


def _without_moved_endpoints(
    name: str, specs: StackSpecs, present: Sequence[ServiceDetail]
) -> Iterator[ServiceSpec]:
    """Yield the services that will be pruned later, but must give up ports or routes now, without these."""
    asked = [port for spec in specs.services for port in spec.endpoint.ports if port.published_port]
    keys = {route_key(route) for spec in specs.services for route in spec.endpoint.routes}
    for spec in _leaving(name, specs, present):
        ports = spec.endpoint.ports
        kept = tuple(
            port for port in ports if not any(own.meets(each) for own in port.opened() for each in asked)
        )
        routes = tuple(route for route in spec.endpoint.routes if route_key(route) not in keys)
        if (endpoint := replace(spec.endpoint, ports=kept, routes=routes)) != spec.endpoint:
            can_count_errors = any(not route.redirect_host for route in routes)
            yield replace(spec, endpoint=endpoint, error_limit=spec.error_limit if can_count_errors else None)


def _leaving(name: str, specs: StackSpecs, present: Sequence[ServiceDetail]) -> Iterator[ServiceSpec]:
    members, found = {spec.name for spec in specs.services}, (each.revision.spec for each in present)
    return (spec for spec in found if stack_of(spec.labels) == name and spec.name not in members)


def print_plan(host: Host, read: ReadStack, builds: Builds, resolve: ResolveImages, *, prune: bool) -> None:
    """Print what a deploy would build and change."""
    name = read.name
    _warn_of_files(read, warnings := FileWarnings())
    specs = with_planned_images(host, name, read.loaded, read.specs, builds, warnings)

    async def work() -> StackDeployment:
        async with connect(host) as cluster:
            await check_external(cluster, specs)
            if not (specs.maker is StackMaker.COMPOSE and is_dev_cluster(host)):  # there `up` makes them
                await check_relative_binds(host, name, read.loaded, specs)
            await check_own_volumes(host, specs)
            await warn_of_external_volumes(host, specs)
            plan = await cluster.deploy_stack(name, specs, resolve, prune=prune, plan=True)
            kept = {step.id for step in plan.steps if step.action is StackAction.KEEP}  # they have no plan
            unchanged = (each for each in await cluster.services() if each.service.id in kept)
            print_warnings(note for each in unchanged for note in (*each.awaited_data, *each.left_data))
            return plan

    plan = run(work)
    print_messages(plan, read, prunes=prune)
    steps = shown_steps(plan.steps, specs.services, read.loaded.variables)
    echo(stack_plan_text(name, replace(plan, steps=steps), specs))


@click.command(epilog=example("covey stack diff -c stack.yml shop"))
@_name
@compose_files
@_prune
@grant_options
@take_over_option
@_resolve_image
@show_values_option
@click.pass_obj
def diff(
    host: Host,
    name: str | None,
    files: Sequence[str],
    prune: bool,
    allow: Sequence[str],
    revoke: Sequence[str],
    take_over: bool,
    resolve_image: ResolveImages,
) -> None:
    """Show what deploying stack files would change, and on which nodes, without changing anything."""
    read = read_stack(host, files, name, GrantChanges(allow, revoke, prune), takes_over=take_over)
    print_plan(host, read, Builds.NEEDED, resolve_image, prune=prune)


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


def _with_logins(read: ReadStack, built: Collection[str]) -> ReadStack:
    """Add the logins for the registries of the images, except for those of the services that are `built`."""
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


def orphans(deployment: StackDeployment, read: ReadStack) -> list[StackStep]:
    """Return the steps of the services that the files no longer have. For Compose, those of other profiles are none."""
    is_compose = read.specs.maker is StackMaker.COMPOSE
    left_out = {f"{read.name}_{key}" for key in read.loaded.left_out if is_compose}
    return [step for step in left_over(deployment, read.specs) if step.name not in left_out]


def print_messages(deployment: StackDeployment, read: ReadStack, *, prunes: bool) -> None:
    """Print the warnings of a deployment, and name the services that it leaves behind."""
    print_warnings(deployment.warnings)
    print_notes(deployment.notes)
    flag = "--remove-orphans" if read.specs.maker is StackMaker.COMPOSE else "--prune"
    if not prunes and (names := ", ".join(step.name for step in orphans(deployment, read))):
        print_notes([f"the files no longer define {names}; use {flag} to remove them"])
