"""Keys that release 0.3.0 ignored in projects: an empty `entrypoint`, `stdin_open` and `links`.

An `up` of unchanged files must replace no task. So a service that 0.3.0 has made stays as it is in these, until
it gets new tasks anyway. A label tells the others from it, for which such a key is a change like any other.
"""

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from covey.cli.app import print_warnings, run
from covey.client.cluster import connect
from covey.client.views import ResolveImages, ServiceDetail, StackAction, StackStep
from covey.compose.links import linked
from covey.feature_level import EMPTY_ENTRYPOINT, SERVICE_INPUT
from covey.model.specs import ServiceSpec
from covey.model.stacks import StackMaker, StackSpecs, maker_of

from ..stack.deploy import ReadStack
from .project import ComposeProject

RULES_LABEL: Final = "covey.compose.rules"
"""Is on the services for which all of these keys count."""

_LEVEL = max(EMPTY_ENTRYPOINT.level, SERVICE_INPUT.level)


def for_level(specs: StackSpecs, level: int) -> StackSpecs:
    """Return the specs of a project without what a cluster of this feature level cannot do, and warn of that."""
    if level >= _LEVEL:
        return specs
    services = list[ServiceSpec]()
    for spec in specs.services:
        plain, keys = _with_container_of(spec, ServiceSpec())
        print_warnings(
            f"service {spec.name}: {key} has no effect until all managers are upgraded" for key in keys
        )
        services.append(plain)
    return replace(specs, services=tuple(services))


def specs_to_send(
    project: ComposeProject,
    read: ReadStack,
    specs: StackSpecs,
    resolve: ResolveImages,
    *,
    prune: bool,
    recreates: bool,
) -> StackSpecs:
    """Return `specs` with the label, or else without the keys that do not count yet, and warn of these."""

    async def work() -> StackSpecs:
        async with connect(project.host) as cluster:
            present = {each.service.name: each for each in (await project.present(cluster)).values()}
            earlier = {} if recreates else _earlier_services(read, specs, present)
            if any(keys for _, keys in earlier.values()):
                known = (
                    earlier.get(each.name, (each,))[0] for each in specs.services if each.name in present
                )
                asked = replace(specs, services=tuple(known))
                plan = await cluster.deploy_stack(read.name, asked, resolve, prune=prune, plan=True)
                renewed = {step.name for step in plan.steps if _gets_new_tasks(step, present)}
                earlier = {name: each for name, each in earlier.items() if name not in renewed}
            marks = {RULES_LABEL: "2"} if (await cluster.cluster()).feature_level >= _LEVEL else {}
        print_warnings(_warning(read.name, name, key) for name, (_, keys) in earlier.items() for key in keys)
        services = (
            earlier[each.name][0] if each.name in earlier else replace(each, labels=each.labels | marks)
            for each in specs.services
        )
        return replace(specs, services=tuple(services))

    return run(work)


def _earlier_services(
    read: ReadStack, specs: StackSpecs, present: Mapping[str, ServiceDetail]
) -> dict[str, tuple[ServiceSpec, list[str]]]:
    """Return `_as_before` of the services without the label. One that is stopped has no task to keep."""
    links = {f"{read.name}_{key}" for key in linked(read.loaded.stack)}
    found = dict[str, tuple[ServiceSpec, list[str]]]()
    for spec in (each for each in specs.services if each.name in present):
        has, is_stopped = present[spec.name].revision.spec, present[spec.name].service.stopped
        is_earlier = maker_of(has.labels) is StackMaker.COMPOSE and RULES_LABEL not in has.labels
        if is_earlier and (has.mode.kind.job or not is_stopped):
            found[spec.name] = _as_before(spec, has, is_linked=spec.name in links)
    return found


def _gets_new_tasks(step: StackStep, present: Mapping[str, ServiceDetail]) -> bool:
    if step.kind != "service" or step.action is not StackAction.UPDATE:
        return False
    return step.replaces_tasks or present[step.name].revision.spec.mode.kind.job


def _as_before(
    wanted: ServiceSpec, present: ServiceSpec, *, is_linked: bool
) -> tuple[ServiceSpec, list[str]]:
    """Return a spec in which the keys change nothing that needs new tasks, and the keys that would."""
    spec, keys = _with_container_of(wanted, present)
    # Links replace no task of other services, but a job runs again after any change.
    if is_linked and wanted.mode.kind.job and _names(spec) > _names(present):
        keys.append("links")
        spec = replace(
            spec, task=replace(spec.task, networks=present.task.networks), depends_on=present.depends_on
        )
    return spec, keys


def _with_container_of(wanted: ServiceSpec, present: ServiceSpec) -> tuple[ServiceSpec, list[str]]:
    container, has, keys = wanted.task.container, present.task.container, list[str]()
    if container.command == ("",) and not has.command:
        keys.append("entrypoint: []")
        container = replace(container, command=())
    if container.open_stdin and not has.open_stdin:
        keys.append("stdin_open")
        container = replace(container, open_stdin=False)
    return replace(wanted, task=replace(wanted.task, container=container)), keys


def _names(spec: ServiceSpec) -> set[str]:
    """Return what links add to: the aliases of a service, and those that it depends on."""
    aliases = (alias for network in spec.task.networks for alias in network.aliases)
    return {*aliases, *(each.service for each in spec.depends_on)}


_CHANGES = {
    "entrypoint: []": "runs its command without the image's entrypoint",
    "stdin_open": "keeps its input open",
    "links": "gives it their names and order",
}


def _warning(stack: str, name: str, key: str) -> str:
    return (
        f"service {name} was made by an earlier release, so `{key}` has no effect yet. It "
        f"{_CHANGES[key]} with the next change that needs new tasks, or now with `covey "
        f"compose up -d --no-deps --force-recreate {name.removeprefix(f'{stack}_')}`"
    )
