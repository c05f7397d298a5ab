"""Deploys a stack that has been read, or prints the plan for that."""

from collections.abc import Iterator, Sequence

from click import echo
from msgspec.structs import replace

from cli.app import SomeFailedError, print_notes, print_warnings, run
from cli.cluster_warnings import warn_of_cluster
from cli.plan_option import shown_steps
from cli.service_urls import print_routes, print_urls
from cli.show.stacks import done_lines, left_over, stack_plan_text
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.localhost import is_dev_cluster
from covey.client.views import ResolveImages, ServiceDetail, StackAction, StackDeployment, StackStep
from covey.model.port_index import PortIndex
from covey.model.routing.routes import route_key
from covey.model.specs import ServiceSpec
from covey.model.stacks import StackMaker, StackSpecs, stack_of

from .build_scope import Builds
from .file_warnings import FileWarnings
from .leaving_networks import wait_for_networks
from .makers import check_maker
from .mounted_files import mounted_file_notes
from .prerequisites import (
    check_external,
    check_own_volumes,
    check_relative_binds,
)
from .reading import ReadStack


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
        print_notes(mounted_file_notes(specs, done))
    others = left_over(done, specs)
    own = [step for step in done.steps if step not in others]
    if not detach:
        _wait(host, name, own, done.release, restores=restores, quiet=quiet)
    if prune and restores and others and not done.release:  # with a release, that is left to the leader
        _remove_others(host, name, specs, done.warnings, quiet=quiet)
    if not quiet:
        print_urls(host, {spec.name for spec in specs.services})
        print_routes(host, specs.services)


def _wait(
    host: Host, name: str, steps: Sequence[StackStep], release: int, *, restores: bool, quiet: bool
) -> None:
    """Wait for the steps of a deploy. If they fail, say what to do, and raise `SomeFailedError`."""
    from .rollback import report_mixed_releases, report_without_release  # here, because of --detach
    from .wait import wait_for_stack

    goes_on = (
        f"If release {release} fails, it is still rolled back." if release else "Nothing will be pruned."
    )
    if not wait_for_stack(
        host,
        name,
        steps,
        quiet=quiet,
        judges=True,
        release=release,
        rolls_back=restores and release > 0,
        interrupted=goes_on if restores else "",
    ):
        if not release:
            report_without_release(host, name, restores=restores)
        report_mixed_releases(host, name, release)  # a rollback does not undo earlier failed deploys
        raise SomeFailedError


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

    _warn_of_files(read, warnings := FileWarnings(host, read.name))
    run(check)
    specs = read.specs
    if _has_builds(read):
        from .builds import with_built_images  # here, because it brings the builders

        specs = with_built_images(host, read.name, read.loaded, specs, builds, warnings, quiet=quiet)
    return replace(specs, known_warnings=tuple(sorted(warnings.digests)))


def _has_builds(read: ReadStack) -> bool:
    return any(each.build for each in (*read.loaded.stack.services.values(), *read.loaded.unchosen.values()))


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
    asked = PortIndex(port for spec in specs.services for port in spec.endpoint.ports if port.published_port)
    keys = {route_key(route) for spec in specs.services for route in spec.endpoint.routes}
    for spec in _leaving(name, specs, present):
        ports = spec.endpoint.ports
        kept = tuple(port for port in ports if not any(map(asked.meets, port.opened())))
        routes = tuple(route for route in spec.endpoint.routes if route_key(route) not in keys)
        if (endpoint := replace(spec.endpoint, ports=kept, routes=routes)) != spec.endpoint:
            can_count_errors = any(not route.redirect_host for route in routes)
            yield replace(spec, endpoint=endpoint, error_limit=spec.error_limit if can_count_errors else None)


def _leaving(name: str, specs: StackSpecs, present: Sequence[ServiceDetail]) -> Iterator[ServiceSpec]:
    members, found = {spec.name for spec in specs.services}, (each.revision.spec for each in present)
    return (spec for spec in found if stack_of(spec.labels) == name and spec.name not in members)


def print_plan(host: Host, read: ReadStack, builds: Builds, resolve: ResolveImages, *, prune: bool) -> None:
    """Print what a deploy would build and change."""
    name, specs = read.name, read.specs
    _warn_of_files(read, warnings := FileWarnings())
    if _has_builds(read):
        from .builds import with_planned_images  # here, because it brings the builders

        specs = with_planned_images(host, name, read.loaded, specs, builds, warnings)

    async def work() -> StackDeployment:
        async with connect(host) as cluster:
            await check_external(cluster, specs)
            if not (specs.maker is StackMaker.COMPOSE and is_dev_cluster(host)):  # there `up` makes them
                await check_relative_binds(host, name, read.loaded, specs)
            await check_own_volumes(host, specs)
            plan = await cluster.deploy_stack(name, specs, resolve, prune=prune, plan=True)
            kept = {step.id for step in plan.steps if step.action is StackAction.KEEP}  # they have no plan
            unchanged = (each for each in await cluster.services() if each.service.id in kept)
            print_warnings(note for each in unchanged for note in (*each.awaited_data, *each.left_data))
            return plan

    plan = run(work)
    print_messages(plan, read, prunes=prune)
    steps = shown_steps(plan.steps, specs.services, read.loaded.variables)
    echo(stack_plan_text(name, replace(plan, steps=steps), specs))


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
