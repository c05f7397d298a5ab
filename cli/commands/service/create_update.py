"""`covey service create` and `covey service update`."""

import dataclasses
from collections.abc import Mapping, Sequence
from typing import Any

import click
from click import echo
from msgspec.structs import replace

from cli import option_headings
from cli.app import as_usage_error, print_notes, print_warnings, run
from cli.cluster_warnings import warn_of_cluster
from cli.docker_compat import misplaced_option
from cli.find_registry_login import registry_login_option
from cli.help_layout import SectionedCommand
from cli.options import EnumChoice, ParsedType, detach, example, given_options
from cli.plan_option import plan_option, request_and_print_plan, show_values_option
from cli.risk_option import accept_risk_option
from cli.service_options import create_options, env_file_option, flattened, update_options, variables_of
from cli.service_urls import print_routes
from cli.show.service_convergence import ConvergeGoal
from cli.spec.apply_options import create_spec, missing_removals, update_spec
from cli.wait_for import WaitTarget, image_of, wait_for
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.pipelines import is_pipeline, update_image
from covey.client.retry import retry_on_conflict, under_free_name
from covey.client.views import ServiceDetail
from covey.errors import NotFound
from covey.ids import abbreviates, short_id_text
from covey.model.names import default_name
from covey.model.routing.routes import routed_ports
from covey.model.specs import EndpointSpec, FileReference, ServiceSpec
from covey.model.states import ServiceModeKind, UpdateState
from covey.parse import container
from covey.wording.backups import first_backup_notes

from .history import roll_back

IMAGE = ParsedType("image", container.image)
LEFT_TO_US = (
    "detach",
    "quiet",
    "env_file",
    "no_resolve_image",
    "with_registry_auth",
    "planned",
    "force",
    "rollback",
)
ALONGSIDE_ROLLBACK = ("rollback", "planned", "detach", "quiet")


@click.command(
    cls=SectionedCommand,
    headings=option_headings.SERVICE,
    context_settings={"ignore_unknown_options": False, "allow_interspersed_args": False},
    epilog=example(
        "covey service create --name web --replicas 3 -p 8080:80 nginx:stable",
        "covey service create --name shop --route shop.example.com=8080 shop:1",
        "covey service create --name db --mount source=data,target=/data redis:7",
        "covey service create --name fast --constraint node.labels.disk==ssd redis:7",
        "covey service create --name once --mode replicated-job alpine:3 echo done",
        "covey service create --plan --name web --replicas 30 nginx:stable",
    ),
)
@click.argument("image", type=IMAGE)
@click.argument("args", nargs=-1, type=click.UNPROCESSED, metavar="[COMMAND] [ARG]...")
@click.option(
    "--name", help="Service name. It is also the DNS name of the service. [default: made from the image name]"
)
@click.option(
    "--mode",
    type=EnumChoice(ServiceModeKind),
    help="Service mode: a number of replicas, or one task per node (global). The tasks of a job run until "
    "they are done. [default: replicated]",
)
@env_file_option
@create_options
@plan_option
@detach
@accept_risk_option
@click.pass_obj
def create(host: Host, /, **options: Any) -> None:
    """Create a service that runs IMAGE.

    COMMAND and ARG replace the default command of the image. The service can be reached by its name from
    other services on the same network. For a job, the command waits until the tasks are done.
    """
    chosen = flattened(given_options(options))
    if (flag := misplaced_option(create, options["args"])) is not None:
        print_warnings(
            [
                f"{flag} comes after the image, so it is passed to the container; put options of covey before the image"
            ]
        )
    chosen["env"] = as_usage_error(lambda: variables_of(chosen))
    named = "name" in chosen
    chosen.setdefault("name", default_name(chosen["image"]))
    if options["with_registry_auth"]:
        chosen.update(registry_login_option(chosen["image"]))
    spec = as_usage_error(lambda: create_spec(_meant(chosen)))
    resolve = not options["no_resolve_image"]

    async def work() -> WaitTarget | None:
        async with connect(host) as cluster:
            await warn_of_cluster(host, cluster)

            async def act(spec: ServiceSpec) -> WaitTarget | None:
                if options["planned"]:
                    await request_and_print_plan(cluster, spec, resolve=resolve)
                    return None
                service_id, warnings = await cluster.create_service(spec, resolve)
                print_warnings(warnings)
                print_notes(first_backup_notes(spec, None))
                echo(service_id)
                return WaitTarget(service_id, spec.name)

            async def number(name: str) -> WaitTarget | None:
                done = await act(replace(spec, name=name))
                if name != spec.name:
                    print_notes([f"there is already a service {spec.name}, so this one is called {name}"])
                return done

            return await (act(spec) if named else under_free_name(spec.name, cluster.service_names, number))

    target = run(work)
    if target is not None and not options["detach"]:
        # Whatever else changes the service meanwhile, all its tasks have been requested.
        wait_for(host, [target], options["quiet"])
    if target is not None and not options["quiet"]:
        print_routes(host, [replace(spec, name=target.name)], err=True)  # scripts read the id from stdout


@click.command(
    cls=SectionedCommand,
    headings=option_headings.SERVICE,
    epilog=example(
        "covey service update --image nginx:mainline --update-parallelism 2 web",
        "covey service update --env-add LEVEL=debug web",
        "covey service update --publish-rm 80 --publish-add 9090:80 web",
        "covey service update --plan --replicas 5 --limit-memory 256m web",
        "covey service update --force web",
    ),
)
@click.argument("service", metavar="SERVICE")
@click.option("--image", type=IMAGE, help="New image of the service.")
@click.option(
    "--args",
    type=ParsedType("command", container.command),
    help="New command arguments, as a single quoted string.",
)
@click.option("--force", is_flag=True, default=None, help="Replace all tasks, even if nothing has changed.")
@click.option(
    "--rollback",
    is_flag=True,
    default=None,
    help="Go back to the previous revision, like `service rollback`.",
)
@update_options
@plan_option
@show_values_option
@detach
@accept_risk_option
@click.pass_obj
def update(host: Host, /, service: str, **options: Any) -> None:
    """Update a service. Its tasks are replaced a few at a time if the change requires it.

    Without any change, a paused update continues. A job runs again after any change, or with --force.
    """
    chosen = flattened(given_options(options))
    chosen.update({name: () for name in ("args", "entrypoint") if options[name] == ()})  # the image's
    if options["rollback"]:
        _check_alone(chosen, options)
        roll_back(
            host, service, 0, planned=options["planned"], quiet=options["quiet"], detach=options["detach"]
        )
        return

    async def plan() -> None:
        async with connect(host) as cluster:

            async def ask() -> None:
                before = await cluster.get_service(service)
                new, notes = await _changed(cluster, before, chosen)
                await request_and_print_plan(
                    cluster, new, before, resolve=_resolves(chosen), force="force" in chosen
                )
                print_notes(notes)

            await retry_on_conflict(ask)

    async def work() -> WaitTarget:
        async with connect(host) as cluster:
            asked = {name for name, value in chosen.items() if value or name not in LEFT_TO_US}
            only_image = asked - {"detach", "quiet"} <= {"image"} and is_pipeline(host)
            return await retry_on_conflict(lambda: _update(cluster, service, chosen, only_image))

    if options["planned"]:
        run(plan)
        return
    waited = run(work)
    if not options["detach"]:
        wait_for(host, [waited], options["quiet"])
    if not options["quiet"]:
        added = EndpointSpec(routes=chosen.get("route_add", ()))
        print_routes(host, [ServiceSpec(name=waited.name, endpoint=added)], err=True)


def _check_alone(chosen: Mapping[str, Any], options: Mapping[str, Any]) -> None:
    """Refuse other flags together with `--rollback`, which restores a revision without changes."""
    other = next((name for name in chosen if options[name] and name not in ALONGSIDE_ROLLBACK), None)
    if other is not None:
        flag = other.replace("_", "-")
        raise click.UsageError(
            f"--rollback and --{flag}: these cannot be combined; roll back first, then update"
        )


async def _update(
    cluster: ClusterClient, service: str, chosen: dict[str, Any], only_image: bool
) -> WaitTarget:
    before = await cluster.get_service(service)
    (new, notes), force = await _changed(cluster, before, chosen), "force" in chosen
    version = before.service.meta.version
    print_warnings(
        await update_image(cluster, before.service.id, version, chosen.get("image", ""))
        if only_image
        else await cluster.update_service(before.service.id, version, new, _resolves(chosen), force=force)
    )
    after = await cluster.get_service(before.service.id)
    print_notes([*notes, *first_backup_notes(after.revision.spec, before.revision.spec)])
    echo(service)
    image = image_of(after) if "image" in chosen else ""
    if after.revision.number == before.revision.number:
        if len(after.left_data) < len(before.left_data):
            print_notes(
                [
                    f"{after.service.name} goes on without its earlier data; that is no longer listed as a problem"
                ]
            )
        return dataclasses.replace(_unchanged(before, only_image), image=image)
    restarts = after.revision.restart_generation != before.revision.restart_generation
    goal = ConvergeGoal.UPDATE if restarts else ConvergeGoal.TASKS
    old_ports, new_ports = (routed_ports(each.revision.spec.endpoint) for each in (before, after))
    return WaitTarget(
        before.service.id,
        before.service.name,
        goal,
        revision_before=before.revision.number,
        image=image,
        checks_routes=not (restarts or new_ports <= old_ports),
    )


def _unchanged(before: ServiceDetail, only_image: bool) -> WaitTarget:
    """Return a message that nothing changed, and what happens then."""
    name = before.service.name
    if before.service.hold:
        echo(f"No changes, so {name} continues without waiting for other services.", err=True)
        goal = ConvergeGoal.UPDATE if before.service.hold.serving_revision_id else ConvergeGoal.TASKS
        return WaitTarget(before.service.id, name, goal)
    match before.service.update_status.state:
        case UpdateState.PAUSED:
            echo(f"No changes, so the paused update of {name} continues.", err=True)
            return WaitTarget(before.service.id, name, ConvergeGoal.UPDATE)
        case UpdateState.ROLLBACK_PAUSED:
            echo(f"No changes, so the paused rollback of {name} continues.", err=True)
            return WaitTarget(before.service.id, name, ConvergeGoal.ROLLBACK)
        case _:
            again = f"`covey service update --force {name}` restarts its tasks anyway"
            if only_image:
                again = "a pipeline can restart its tasks only with a new image"
            echo(f"No changes: {name} already has these settings; {again}.", err=True)
            return WaitTarget(before.service.id, name, revision_before=before.revision.number)


def _resolves(chosen: Mapping[str, Any]) -> bool:
    return "image" in chosen and not chosen.get("no_resolve_image")


async def _changed(
    cluster: ClusterClient, before: ServiceDetail, chosen: dict[str, Any]
) -> tuple[ServiceSpec, list[str]]:
    """Apply the given options to the spec of a service, and return notes about those without effect.

    Networks are replaced by their ids; secrets and configs to remove, by their names.
    """
    spec, notes = before.revision.spec, list[str]()
    wanted = dict(chosen)
    if "network_rm" in wanted:
        attached = {name: await _attached(cluster, spec, name) for name in wanted["network_rm"]}
        wanted["network_rm"] = [network_id for network_id in attached.values() if network_id]
        notes += [
            f"--network-rm {name}: the service is not on this network"
            for name in attached
            if not attached[name]
        ]
    if "network_add" in wanted:
        wanted["network_add"] = [
            replace(added, target=await _network_id(cluster, added.target)) for added in wanted["network_add"]
        ]
    for option, files in (
        ("secret_rm", spec.task.container.secrets),
        ("config_rm", spec.task.container.configs),
    ):
        if option in wanted:
            wanted[option] = [_file_name(files, text) for text in wanted[option]]
    if wanted.get("with_registry_auth"):
        wanted.update(registry_login_option(wanted.get("image", spec.task.container.image)))
    options = _meant(wanted)
    return as_usage_error(lambda: update_spec(spec, options)), [*notes, *missing_removals(spec, options)]


def _meant(chosen: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in chosen.items() if name not in LEFT_TO_US}


async def _attached(cluster: ClusterClient, spec: ServiceSpec, name: str) -> str:
    """Return the id of one of the service's networks, given its name or id; nothing if the service is not on it."""
    targets = {attachment.target for attachment in spec.task.networks}
    network_id = name if name in targets else await _network_id(cluster, name)
    return network_id if network_id in targets else ""


async def _network_id(cluster: ClusterClient, text: str) -> str:
    """Return the id of the network that a spec means. Looking one up takes shorter beginnings of ids than specs do."""
    network = (await cluster.get_network(text)).network
    if network.spec.name.casefold() != text.casefold() and not abbreviates(text, network.id):
        raise NotFound(short_id_text("network", text))
    return network.id


def _file_name(files: Sequence[FileReference], text: str) -> str:
    """Return the name of one of the service's secrets or configs if `text` is its id, and else `text`."""
    if any(file.name == text for file in files):
        return text
    return next((file.name for file in files if abbreviates(text, file.file)), text)
