"""Creates, changes and removes services in a draft, as people ask.

Where several services change at once, ports and routes can move among them. `together` then has their names: these are
no obstacle, and the caller calls `claim_endpoint` when it has written all of them.
"""

from collections.abc import Container, Mapping, Sequence
from random import Random

from msgspec.structs import replace

from covey import limits
from covey.errors import (
    AlreadyExists,
    Conflict,
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    ResourceExhausted,
)
from covey.ids import new_id
from covey.model.containers.container_lifecycle import check_request
from covey.model.images import reference
from covey.model.names import node_name
from covey.model.networks import network_options, predefined
from covey.model.networks.addressing import is_ipv6
from covey.model.objects import Cluster, Network, Node, Revision, Service, Task, UpdateStatus
from covey.model.one_offs import deciding_task, follows_docker, is_over, one_off_state
from covey.model.routing.routes import uses_ingress
from covey.model.services.autoscaling import scales_itself, with_kept_replicas
from covey.model.specs import ServiceSpec, files_of
from covey.model.stacks import StackMaker, maker_of, stack_of
from covey.model.states import PublishMode
from covey.model.updates.canaries import until_trial_ends
from covey.model.updates.history import changes_tasks, rollback_target
from covey.model.updates.stable_revision import current_revision, stable_revision
from covey.protections import differing, nouns, update_command, with_protections_kept
from covey.validation.errors import invalid
from covey.validation.macvlan import check_macvlan_ports
from covey.validation.networks import check_predefined
from covey.validation.void_settings import check_effective
from manager.allocator.address_claims import check_in_network, claim_addresses
from manager.allocator.ports import claimed_ports, services_naming
from manager.allocator.routes import claim_routes
from manager.control.feasible import check_feasible
from manager.control.files.references import with_files
from manager.images.changes import refer_to_image
from manager.orchestrator import trials
from manager.orchestrator.abandoned import mark_abandoned
from manager.orchestrator.holds import after_update
from manager.orchestrator.kept_networking import kept_networking, with_networking_kept
from manager.orchestrator.revision_files import with_present_files
from manager.orchestrator.revisions import (
    adopt,
    begin_rollback,
    find_rollback,
    first_revision,
    next_revision,
    resume,
    rollback_revision,
    without_hold,
)
from manager.store.draft import Draft
from manager.store.lookup import find_network
from manager.store.route_logins import require_login
from manager.store.view import BY_INGRESS, BY_NAME, BY_SERVICE, View

from .host_names import with_lasting_host_name
from .kept_protections import with_replaced_labels
from .route_rules import require_client_rules
from .sidecars import check_pair


def create_service(
    draft: Draft,
    spec: ServiceSpec,
    rng: Random,
    author: str = "",
    *,
    together: Container[str] = (),
    docker_wording: str = "",
) -> Service:
    """Store a new service with its first revision. The spec has been validated."""
    spec = with_lasting_host_name(draft, with_kept_replicas(spec), None)
    if spec.one_off is not None:
        raise InvalidArgument("one-off: a single container cannot be created as a service; use `covey run`")
    return put_service(draft, spec, rng, author, together=together, docker_wording=docker_wording)


def put_service(
    draft: Draft,
    spec: ServiceSpec,
    rng: Random,
    author: str,
    *,
    together: Container[str] = (),
    docker_wording: str = "",
) -> Service:
    """Store a new service of any kind."""
    check_no_container_named(draft, spec.name)
    _admit(draft, spec, None, together)
    service_id = new_id(rng)
    revision = first_revision(service_id, with_files(draft, with_networks(draft, spec)), rng, author=author)
    service = adopt(Service(id=service_id, name=spec.name), None, revision)
    draft.put(with_wording(_confined(draft, revision), docker_wording))
    draft.put(service)
    return service


def _admit(draft: Draft, spec: ServiceSpec, before: ServiceSpec | None, together: Container[str]) -> None:
    """Check a new spec, and claim what it needs."""
    check_effective(spec, before)
    require_client_rules(draft, spec, before)
    check_feasible(draft, spec, before)
    claim_endpoint(draft, spec, before, together)
    require_login(draft, spec, before)
    refer_to_image(draft, spec)


def check_no_container_named(view: View, name: str, own_id: str = "") -> None:
    """Refuse the name of a single container. The store would too, but it would call the container a service."""
    for other in view.find(Service, BY_NAME, BY_NAME.value(name)):
        if (
            other.id != own_id
            and not other.pending_delete
            and current_revision(view, other).spec.one_off is not None
        ):
            task = deciding_task(view.find(Task, BY_SERVICE, other.id))
            node = view.get(Node, task.node_id) if task else None
            where = f" on node {node_name(node)}" if node else ""
            raise AlreadyExists(
                f"container {other.name} already exists{where} (names ignore case); choose another name, or remove "
                f"the container with `docker rm {other.name}` or `covey rm {other.name}`"
            )


def update_service(
    draft: Draft,
    service_id: str,
    version: int,
    spec: ServiceSpec,
    rng: Random,
    *,
    force: bool = False,
    scale: bool = False,
    author: str = "",
    together: Container[str] = (),
    docker_wording: str = "",
) -> None:
    """Give a service a new spec, as a new revision. If nothing has changed, resume a paused update instead.

    `force` replaces all tasks, even if nothing has changed, and runs a scheduled job now. `docker_wording` comes with
    the updates of Docker's clients. With `scale`, both sides of a trial get the number of replicas in `spec`, and
    nothing is resumed.
    """
    service = _get_unchanged(draft, service_id, version)
    current = current_revision(draft, service)
    restarts_trial = force and service.trial is not None
    if restarts_trial and requested_spec(draft, current, spec, force=False) == current.spec:
        draft.put(trials.adopt_renewal(draft, without_hold(service), _restarted, rng, author))
        return
    mode = spec.mode
    spec = requested_spec(draft, current, _with_serving_number(draft, service, spec), force=force)
    if scales_trial := scale and service.trial is not None:
        spec = replace(spec, mode=mode)  # also if the candidate is to scale itself
    if spec == current.spec and not (scales_trial and mode != stable_revision(draft, service).spec.mode):
        if docker_wording:
            draft.put(with_wording(current, docker_wording))
            draft.touch(_updated_to_same(resume(service)))
        elif not scale and (after := resume(service)) != service:
            draft.put(after)
        return
    _admit(draft, spec, current.spec, together)
    revision = next_revision(service, current, spec, rng, author=author)
    revision = revision if docker_wording else with_replaced_labels(service, current, revision)
    revision = with_wording(_confined(draft, revision, current.spec), docker_wording)
    mark_abandoned(draft, service, revision)
    service = after_update(draft, service, current.spec, spec)
    service = trials.adopt_update(draft, service, current, revision, scale=scale)
    if service.schedule is not None and spec.task.force_update > current.spec.task.force_update:
        service = replace(service, schedule=replace(service.schedule, requested_by=author or "somebody"))
    draft.put(service)


def _confined(view: View, revision: Revision, before: ServiceSpec | None = None) -> Revision:
    """Make a revision that changes the tasks strict, if the cluster has chosen no confinement."""
    if before is not None and not changes_tasks(before, revision.spec):
        return revision
    if any(each.spec.strict_confinement is not None for each in view.all(Cluster)):
        return revision
    return replace(revision, strict_confinement=True)


def with_image(spec: ServiceSpec, image: str) -> ServiceSpec:
    """Return a spec with an image that has yet to be looked up."""
    container = replace(spec.task.container, image=image, image_digest="", image_from_cluster=False)
    placement = replace(spec.task.placement, platforms=())
    return replace(spec, task=replace(spec.task, container=container, placement=placement))


def _with_serving_number(view: View, service: Service, spec: ServiceSpec) -> ServiceSpec:
    """Return a spec that turns autoscaling on with at least the replicas that serve. A candidate may have had fewer."""
    if not scales_itself(spec) or scales_itself(current_revision(view, service).spec):
        return spec
    replicas = max(spec.mode.replicas, stable_revision(view, service).spec.mode.replicas)
    return replace(spec, mode=replace(spec.mode, replicas=replicas))


def _restarted(spec: ServiceSpec) -> ServiceSpec:
    return replace(spec, task=replace(spec.task, force_update=spec.task.force_update + 1))


def _updated_to_same(service: Service) -> Service:
    """Return a service as Docker has it after an update without changes.

    There is no new revision: tools that update every few minutes would flush the history, and jobs would run again.
    """
    status = service.update_status if service.update_status.state.unfinished else UpdateStatus()
    return replace(service, previous_revision_id=service.revision_id, update_status=status)


def with_wording(revision: Revision, wording: str) -> Revision:
    """Add how a Docker client wrote the spec."""
    if not wording:
        return revision
    if (size := len(wording.encode())) > limits.spec_bytes_max:
        raise invalid(
            "spec", size, f"bytes are more than the maximum of {limits.spec_bytes_max}; make it smaller"
        )
    return replace(revision, docker_wording=wording, unscaled_version=0)


def requested_spec(draft: Draft, current: Revision, spec: ServiceSpec, *, force: bool) -> ServiceSpec:
    """Return the spec that an update would store. Refuses changes of what is fixed when a service is created."""
    name = current.spec.name
    if spec.name != name:
        raise InvalidArgument(
            f"name: {spec.name!r} cannot replace {name!r}; create a new service with that name", field="name"
        )
    if spec.mode.kind is not current.spec.mode.kind or spec.one_off != current.spec.one_off:
        raise InvalidArgument(
            "mode: the mode of a service cannot be changed; remove the service and create it again",
            field="mode",
        )
    spec = with_networks(draft, _with_credentials(with_kept_replicas(spec, current.spec), current.spec))
    spec = with_files(draft, spec, files_of(current.spec))
    if force:
        spec = replace(spec, task=replace(spec.task, force_update=current.spec.task.force_update + 1))
    return with_lasting_host_name(draft, spec, current)


def roll_back_service(
    draft: Draft,
    service_id: str,
    version: int,
    number: int,
    rng: Random,
    *,
    now_ns: int,
    author: str = "",
    together: Container[str] = (),
    with_replicas: bool = False,
    automatic: bool = False,
    versions: Mapping[str, int] | None = None,
) -> Revision:
    """Bring back an older revision: the one with a number, or with 0 the one that last served. Returns it.

    The number of replicas stays as it is now, unless it is restored `with_replicas`. So do its protections. If those are
    all that differs, it is refused, unless it is an `automatic` part of more. `versions`: see `with_present_files`.
    """
    service = _get_unchanged(draft, service_id, version)
    current = trials.with_stable_number(draft, service)
    history = draft.find(Revision, BY_SERVICE, service.id)
    if service.trial and with_replicas:  # older gateways name the revision before, maybe a candidate
        number, with_replicas = 0, False
    to = (None if number else rollback_target(service, history)) or find_rollback(current, history, number)
    revision = rollback_revision(service, current, to, rng, author=author)
    if with_replicas:
        restored = replace(revision.spec, mode=to.spec.mode)
        revision = replace(revision, spec=with_kept_replicas(restored, current.spec))
    revision = with_networking_kept(draft, with_protections_kept(revision, current), current)
    revision = with_present_files(draft, current, revision, versions)
    if revision.spec == current.spec and not (automatic or service.trial or service.hold):
        _refuse_idle_rollback(revision.spec, to)
    spec = with_networks(draft, revision.spec)  # they may have been removed
    check_feasible(draft, spec, current.spec)
    claim_endpoint(draft, spec, current.spec, together)
    require_login(draft, spec, current.spec)
    trials.mark_candidates(draft, service)
    mark_abandoned(draft, service, revision)
    draft.put(revision)
    draft.put(begin_rollback(service, current, revision, now_ns))
    return to


def _refuse_idle_rollback(spec: ServiceSpec, to: Revision) -> None:
    """Refuse a rollback that changes nothing, if that is because of what it keeps."""
    if kept := differing(spec, to.spec):
        raise FailedPrecondition(
            f"revision {to.number} of {spec.name} differs only in {nouns(kept)}, which a rollback keeps; choose "
            f"another one with --to, or run `{update_command(kept, to.spec)}`"
        )
    if text := next(kept_networking(spec, to.spec), ""):
        raise FailedPrecondition(
            f"a rollback to revision {to.number} would change nothing: {spec.name} {text}; choose another one "
            "with --to, or use `covey service update`"
        )


def promote_service(
    draft: Draft, service_id: str, now_ns: int, *, force: bool = False, version: int = 0
) -> None:
    """Let an update go on that waits at its canaries. With a `version`, only if the service still has it."""
    service = _get_unchanged(draft, service_id, version) if version else get_service(draft, service_id)
    name = service.name
    if service.trial is None:
        raise FailedPrecondition(
            f"service {name} has no canaries to promote; an update starts some if the service has --update-canary"
        )
    if service.hold:
        raise FailedPrecondition(f"service {name} has no canaries yet: it {service.update_status.message}")
    if not (force or (service.trial.ready and not service.update_status.state.paused)):
        raise FailedPrecondition(
            f"not all canaries of {name} are running and healthy; `covey service why {name}` "
            "shows why, and --force promotes them anyway"
        )
    draft.put(trials.promote(draft, service, now_ns))


def stop_service(draft: Draft, service_id: str, precondition: str = "", *, restore_id: str = "") -> None:
    """Stop a service's tasks, for good or until a restore has ended. The service keeps everything else."""
    draft.put(replace(get_allowing(draft, service_id, precondition), stopped=True, stopped_for=restore_id))


def start_service(draft: Draft, service_id: str) -> None:
    """Start the tasks of a stopped service again."""
    service = get_service(draft, service_id)
    _refuse_one_off(draft, service)
    if service.stopped:
        awaited = stable_revision(draft, service).spec.depends_on
        draft.put(replace(service, stopped=False, stopped_for="", awaited=awaited))


def remove_service(draft: Draft, service_id: str, precondition: str = "") -> None:
    """Mark a service for removal. The orchestrator stops its tasks, and then deletes it."""
    draft.put(replace(get_allowing(draft, service_id, precondition), pending_delete=True))


def get_allowing(draft: Draft, service_id: str, request: str) -> Service:
    """Return a service whose state allows a `ContainerRequest`, if one is given.

    The caller must write the service. Every start does so too, so the two transactions cannot both commit.
    """
    service = get_service(draft, service_id)
    if request and (task := deciding_task(draft.find(Task, BY_SERVICE, service_id))):
        policy = current_revision(draft, service).spec.task.restart
        check_request(service.name, one_off_state(service, task, policy), request)
    return service


def _get_unchanged(draft: Draft, service_id: str, version: int) -> Service:
    """Return a service. Raises `Conflict` if it has changed since the caller read it."""
    service = get_service(draft, service_id)
    _refuse_one_off(draft, service)
    if service.meta.version != version:
        raise Conflict(
            f"service {service.name} was changed by somebody else in the meantime (it is at version "
            f"{service.meta.version}, not {version}); repeat the command"
        )
    return service


def _refuse_one_off(view: View, service: Service) -> None:
    """Refuse to change a one-off task as a service, which would run its command again."""
    if current_revision(view, service).spec.one_off is not None:
        raise FailedPrecondition(
            f"{service.name} is a single container; `covey start {service.name}` runs it again, and `covey "
            "update` changes its limits and restart policy; for other settings use `covey rm` and `covey run`"
        )


def get_service(draft: Draft, service_id: str) -> Service:
    """Return a service that can be changed."""
    service = draft.get(Service, service_id)
    if service is None:
        raise NotFound(f"there is no service {service_id!r}; `covey service ls` lists them")
    if service.pending_delete:
        raise FailedPrecondition(
            f"service {service.name} is being removed; create it again when that is done"
        )
    return trials.after_promotion(service)


def with_networks(draft: Draft, spec: ServiceSpec) -> ServiceSpec:
    """Return the spec with its networks given by id. Refuses networks that a service cannot use."""
    attachments, networks = [], []
    for attachment in spec.task.networks:
        network = find_network(draft, attachment.target, in_spec=True)
        _check_joinable(network)
        if network.spec.driver in network_options.LAN_DRIVERS and not follows_docker(spec):
            check_macvlan_ports(spec, network.spec)
        if network.id not in predefined.NAMES:
            draft.require(network)  # so that it cannot be removed at the same time
        check_in_network(draft, attachment, network)
        attachments.append(replace(attachment, target=network.id))
        networks.append(network)
    if len({attachment.target for attachment in attachments}) < len(attachments):
        raise InvalidArgument(
            "network: the same network is given twice; give it once, with all its aliases", field="network"
        )
    ingress = draft.find(Network, BY_INGRESS, True)
    if uses_ingress(spec.endpoint):
        for network in ingress:
            draft.require(network)  # so that it cannot be removed at the same time
    check_published_addresses(spec, networks, ingress)
    joined = replace(spec, task=replace(spec.task, networks=tuple(attachments)))
    check_predefined(joined)
    return joined


def check_published_addresses(
    spec: ServiceSpec, joined: Sequence[Network], ingress: Sequence[Network]
) -> None:
    """Raise `FailedPrecondition` if a port is published on an address whose IP version its tasks do not have.

    Ports published on every node go through the ingress network. Ports in host mode go through the task's gateway
    interface, which has the IP versions of all its networks (IPv4 if it is on none). If there is no ingress network,
    nothing is refused, as the next one may have what is needed.
    """
    meshed = uses_ingress(spec.endpoint)
    for port in spec.endpoint.ports:
        address = port.published_address
        over = [*joined, *(ingress if meshed else ())] if port.publish_mode is PublishMode.HOST else ingress
        if not address or any(_has_family(network, ipv6=is_ipv6(address)) for network in over):
            continue
        own, other = ("IPv6", "IPv4") if is_ipv6(address) else ("IPv4", "IPv6")
        if port.publish_mode is PublishMode.HOST:
            if over or is_ipv6(address):
                raise FailedPrecondition(
                    f"published-address: {address!r} is {own}, which no network of the service has; attach one that has "
                    f"{own}, or publish on an {other} address"
                )
        elif over:
            raise FailedPrecondition(
                f"published-address: {address!r} is {own}, which the ingress network {over[0].spec.name!r} "
                f"does not have; create one with {own}, or publish on an {other} address"
            )


def _has_family(network: Network, *, ipv6: bool) -> bool:
    return network.spec.ipv6 if ipv6 else network.spec.ipv4


def _check_joinable(network: Network) -> None:
    if network.spec.ingress:
        problem = (
            "is the ingress network, which services with published ports or routes use anyway; remove it"
        )
        raise invalid("network", network.spec.name, problem)
    if network.spec.config_only:
        problem = "is config-only; create a network with its settings (--config-from), and use that"
        raise invalid("network", network.spec.name, problem)
    if network.pending_delete:
        raise FailedPrecondition(f"network: {network.spec.name!r} is being removed; use another one")


def claim_endpoint(
    draft: Draft, spec: ServiceSpec, before: ServiceSpec | None, together: Container[str] = ()
) -> None:
    """Refuse new ports, addresses and routes that a service cannot have because of others."""
    check_pair(draft, spec, before, together)
    if not follows_docker(spec):  # such a container may be created while another still has these
        check_ports(draft, spec, before, together)
        claim_addresses(draft, spec, before, together)
    claim_routes(draft, spec, before, together)


def check_ports(
    view: View, spec: ServiceSpec, before: ServiceSpec | None, together: Container[str] = ()
) -> None:
    """Refuse a new port of a service that another one keeps or has asked for, so that people hear of it at once.

    The allocator has the last word: it also notices services that ask for the same port at the same time.
    """
    had = set(before.endpoint.ports if before is not None else ())
    new = (port for port in spec.endpoint.ports if port not in had)
    numbered = [each for port in new for each in port.opened() if each.published_port]
    for other in services_naming(view, {port.published_port for port in numbered}):
        if (
            other.name == spec.name
            or other.name in together
            or other.pending_delete
            or _has_just_ended(view, other)
        ):
            continue
        for port in claimed_ports(view, other):
            if any(map(port.excludes, numbered)):
                text = f"{port.published_port}/{port.protocol.name.lower()}"
                raise ResourceExhausted(f"port {text} is taken by {_holder_text(view, other, spec)}")


def _has_just_ended(view: View, service: Service) -> bool:
    """Tell whether this is a one-off task whose ports the next plan frees."""
    spec = current_revision(view, service).spec
    return spec.one_off is not None and is_over(service, spec, view.find(Task, BY_SERVICE, service.id))


def _holder_text(view: View, holder: Service, asking: ServiceSpec) -> str:
    """Name the service that has a port, and say how `asking` gets that."""
    spec, name = current_revision(view, holder).spec, holder.name
    if spec.one_off is not None:
        return f"the container {name}; free it with `covey stop {name}`, or publish another one"
    remedy = "publish another one"
    if stack_of(spec.labels) and stack_of(spec.labels) == stack_of(asking.labels) and asking.one_off is None:
        flag = "--remove-orphans" if maker_of(spec.labels) is StackMaker.COMPOSE else "--prune"
        remedy += f", or if the files no longer have that service, add {flag}"
    return f"service {name}{until_trial_ends(holder)}; {remedy}"


def with_credentials(view: View, service_id: str, spec: ServiceSpec) -> ServiceSpec:
    """Return a service's new spec with its stored credentials, which are needed to ask its image's registry."""
    service = view.get(Service, service_id)
    if service is None:
        return spec
    spec = _with_credentials(spec, current_revision(view, service).spec)
    return _with_credentials(spec, stable_revision(view, service).spec)  # `run --like` has the stable image


def _with_credentials(spec: ServiceSpec, current: ServiceSpec) -> ServiceSpec:
    """Add the stored credentials, which people do not see when they read a service, unless new ones came.

    They are only for the registry they were given for, and are never sent to another one.
    """
    container, known = spec.task.container, current.task.container
    if container.registry_auth is not None or known.registry_auth is None:
        return spec
    if reference.parse(container.image).registry != reference.parse(known.image).registry:
        return spec
    kept = replace(container, registry_auth=known.registry_auth)
    return replace(spec, task=replace(spec.task, container=kept))
