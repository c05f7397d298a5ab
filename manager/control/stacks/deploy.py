"""Writes a stack into a draft: creates what is missing, updates what differs, and says what it did."""

from collections.abc import Callable, Iterator
from copy import copy
from functools import partial
from random import Random

from msgspec import Struct
from msgspec.structs import replace

from covey.derived.stack_volumes import foreign_volume_texts, stack_volumes
from covey.errors import AlreadyExists, FailedPrecondition, Refused
from covey.model.containers.compose_client import project_of
from covey.model.difference import FieldChange, changes
from covey.model.names import listed
from covey.model.networks import network_options
from covey.model.objects import FileContent, Network, Service, StoredFile, Volume, content_id
from covey.model.services.autoscaling import scales_itself
from covey.model.specs import FileReference, NetworkSpec, ServiceSpec
from covey.model.stacks import NewFile, StackMaker, stack_of
from covey.model.states import FileKind
from covey.model.templates.file_template import InvalidFile
from covey.model.updates.known_warnings import known_warnings, warning_digest
from covey.model.updates.stable_revision import current_revision
from covey.v1.control_pb2 import (
    STACK_ACTION_CREATE,
    STACK_ACTION_KEEP,
    STACK_ACTION_REMOVE,
    STACK_ACTION_UPDATE,
    StackAction,
)
from covey.validation.backups import check_backup_change
from covey.wording.backups import first_backup_notes
from manager.control.files.changes import create_file, roll_services, update_file
from manager.control.networks.changes import create_network
from manager.control.networks.settings import settings_of
from manager.control.services.access_notes import login_renewal_warnings
from manager.control.services.change_warnings import SpecChange, SpecOrigin, change_warnings
from manager.control.services.changes import (
    claim_endpoint,
    create_service,
    get_service,
    remove_service,
    update_service,
)
from manager.control.services.database_volumes import keeps_tasks, with_database_volumes
from manager.control.services.details import removal_warnings
from manager.control.services.image_volumes import unused_volume_notes
from manager.control.services.kept_protections import (
    check_ports_past_login,
    ended_maintenance,
    keep_in_deploy,
    statements_of,
    unprotected_moves,
    unprotected_requests,
)
from manager.control.services.notes import autoscale_note, dependency_warnings
from manager.orchestrator.dependency_graph import find_named
from manager.releases.records import record_deploy
from manager.releases.returning_images import returning_image_warnings
from manager.releases.stacks import services_of
from manager.store.draft import Draft
from manager.store.view import BY_NAME, BY_VOLUME, file_key

from .anonymous_volumes import anonymous_warnings, with_named_volumes
from .kept_settings import with_kept_replicas_of, with_kept_settings
from .kept_versions import kept_version, kept_version_warning, with_kept_versions
from .known_warnings import store_known_warnings
from .makers import check_maker, check_no_project, take_over
from .name_clashes import clash_warnings
from .order import DeployOrder

_PROTECTING_SETTINGS = frozenset({"driver", "driver_opts"})  # of a network


class WantedStack(Struct, frozen=True):
    """What a stack should consist of, or a part of that.

    If `prune` is set, services of the stack whose names are not in `members` are removed. `members` are all that its
    files have, also in a part. `image_volumes` has what the images declare, by the names of the services; None for one
    that could not be read. If it `continues` the last deploy, both are recorded as one. `known_warnings` identify the
    harmless warnings of its files. With `repeats_warnings`, as in a plan, those of the last deploy are given again.
    The services in `prunes_later` are removed once the release has succeeded. If it `is_part`, the whole was checked.
    """

    name: str
    networks: tuple[NetworkSpec, ...] = ()
    files: tuple[NewFile, ...] = ()
    services: tuple[ServiceSpec, ...] = ()
    members: frozenset[str] = frozenset()
    prune: bool = False
    maker: StackMaker = StackMaker.STACK
    takes_over: bool = False
    image_volumes: dict[str, tuple[str, ...] | None] = {}
    continues: bool = False
    known_warnings: frozenset[str] = frozenset()
    repeats_warnings: bool = False
    warns_first: bool = False
    prunes_later: frozenset[str] = frozenset()
    is_part: bool = False


class DeployedPart(Struct, frozen=True):
    """What happened to one part of a stack. The last three fields are those of a service, see `StackStep` in the API."""

    action: StackAction
    kind: str
    id: str
    name: str
    changes: tuple[FieldChange, ...] = ()
    replaces_tasks: bool = False
    revision_before: int = 0
    restores: int = 0


class Deployment(Struct, frozen=True):
    """What deploying a stack did, and what people must know. `release` is its number; 0 if it changed nothing.

    `risks` are those of the `warnings` that the check for data has found, and `undoes` those about a rollback that it
    takes back.
    """

    parts: tuple[DeployedPart, ...]
    warnings: tuple[str, ...]
    release: int = 0
    notes: tuple[str, ...] = ()
    risks: tuple[str, ...] = ()
    known_warnings: frozenset[str] = frozenset()
    undoes: tuple[str, ...] = ()


def deploy_stack(draft: Draft, stack: WantedStack, rng: Random, now_ns: int, author: str = "") -> Deployment:
    """Write what a stack should consist of. The specs have been validated.

    Raises an error that names everything that cannot be done. Then the draft must not be committed.
    """
    check_no_project(draft, stack.name)
    if stack.takes_over:
        take_over(draft, stack.name, stack.maker, stack.members, rng, author)
    else:
        check_maker(draft, stack.name, stack.maker)
    return _StackWriter(draft, stack, rng, now_ns, author).write()


def reworded(error: Refused, message: str) -> Refused:
    """Return a refusal with another message. What it has besides, such as its field, stays."""
    other = copy(error)
    other.args = (message,)
    return other


class _StackWriter:
    def __init__(self, draft: Draft, stack: WantedStack, rng: Random, now_ns: int, author: str) -> None:
        self._draft = draft
        self._stack = stack
        self._rng = rng
        self._now_ns = now_ns
        self._author = author
        self._warnings = list[str]()
        self._harmless = list[str]()  # warnings that are left out if the last deploy had them
        self._undoes = list[str]()
        self._refusals = list[Refused]()
        self._renewed = list[StoredFile]()
        present = services_of(draft, stack.name)
        self._had = [each for name, each in present.items() if name in stack.members]
        self._kept_versions = dict[tuple[FileKind, str], int]()
        self._order = DeployOrder(draft, present, rng, now_ns)

    def write(self) -> Deployment:
        present = services_of(self._draft, self._stack.name)
        before = {name: current_revision(self._draft, each).spec for name, each in present.items()}
        parts = list[DeployedPart]()
        self._check_volumes()
        if self._stack.services:  # first, so that others can have their ports
            parts += self._others(present)
        for network in self._stack.networks:
            parts += self._try(f"network {network.name}", partial(self._network, network))
        for file in self._stack.files:
            noun = file.spec.kind.name.lower()
            parts += self._try(f"{noun} {file.spec.name}", partial(self._file, file))
        for spec in self._stack.services:
            parts += self._try(f"service {spec.name}", partial(self._service, spec, present.get(spec.name)))
        self._check_ports(parts, before)
        self._check_moves(before, {name for name, each in present.items() if each.maintenance is not None})
        self._raise_refusals()
        self._order.hold(self._stack.services)
        self._warnings += self._order.warnings
        mine = {service.id for service in present.values()}
        for renewed in self._renewed:  # services of other stacks can use them, too
            list(roll_services(self._draft, renewed, self._rng, self._author, without=mine))
            self._warnings += login_renewal_warnings(self._draft, renewed.spec)
        self._undoes += returning_image_warnings(self._draft, self._stack.name, present.values())
        notes = self._warn_of_changes(before)
        digests = self._warn_of_news(known_warnings(present.values()))
        release = record_deploy(
            self._draft,
            self._stack.name,
            present,
            author=self._author,
            written={spec.name for spec in self._stack.services},
            other_changes=list(_other_changes(parts)),
            continues=self._stack.continues,
            now_ns=self._now_ns,
        )
        undoes = tuple(self._undoes)
        warnings = tuple(dict.fromkeys([*undoes, *self._warnings]))
        return Deployment(
            tuple(parts), warnings, release, tuple(notes), known_warnings=digests, undoes=undoes
        )

    def _warn_of_changes(self, before: dict[str, ServiceSpec]) -> list[str]:
        """Warn of what the written specs change, and return the notes. Only these have the names of all volumes."""
        services = services_of(self._draft, self._stack.name)
        after = {name: current_revision(self._draft, each).spec for name, each in services.items()}
        written = [
            SpecChange(self._stored(name), before.get(name), self._stack.image_volumes.get(name) or ())
            for name in (each.name for each in self._stack.services)
        ]
        for each in written:
            check_backup_change(each.spec, each.before)
        removed = [spec for name, spec in before.items() if name not in after]
        self._warnings += change_warnings(self._draft, SpecOrigin.DEPLOY, written, removed)
        self._warnings += clash_warnings(self._draft, self._stack.name, before.values(), after.values())
        for spec in self._stack.services:
            self._harmless += dependency_warnings(
                self._draft, spec
            )  # a dependency may have been removed since
            self._note_suspension(spec)
        notes = list[str]()
        for spec, had, declared, _ in written:
            notes += first_backup_notes(spec, had) + ([] if had else unused_volume_notes(spec, declared))
        return notes

    def _stored(self, name: str) -> ServiceSpec:
        service = find_named(self._draft, name)
        assert service is not None, "the deploy has written it"
        return current_revision(self._draft, service).spec

    def _warn_of_news(self, known: frozenset[str]) -> frozenset[str]:
        """Add the harmless warnings that are not `known`. Stores the digests of all, and returns them."""
        digests = {text: warning_digest(text) for text in self._harmless}
        self._warnings += (
            t for t, each in digests.items() if self._stack.repeats_warnings or each not in known
        )
        every = self._stack.known_warnings.union(digests.values())
        store_known_warnings(self._draft, self._stack.name, every)
        return every

    def _note_suspension(self, spec: ServiceSpec) -> None:
        """Remember whether the files suspend the autoscaling of a service, and say so if it stays suspended without."""
        service = find_named(self._draft, spec.name)
        assert service is not None, "the deploy has written it"
        by_files = spec.autoscale is not None and not scales_itself(spec)
        if service.suspended_by_deploy != by_files:
            self._draft.put(replace(service, suspended_by_deploy=by_files))
        if scales_itself(spec) and not scales_itself(stored := current_revision(self._draft, service).spec):
            self._warnings.append(f"service {spec.name}: {autoscale_note(stored)}")

    def _try(self, what: str, write: Callable[[], DeployedPart]) -> Iterator[DeployedPart]:
        """Write a part. If it is refused, go on, so that people see all problems at once."""
        try:
            yield write()
        except Refused as error:
            is_named = isinstance(error, InvalidFile)
            self._refusals.append(error if is_named else reworded(error, f"{what}: {error}"))

    def _raise_refusals(self) -> None:
        if len(self._refusals) == 1:
            raise self._refusals[0]
        if self._refusals:
            raise FailedPrecondition("\n".join(map(str, self._refusals)))

    def _others(self, present: dict[str, Service]) -> Iterator[DeployedPart]:
        for name, service in present.items():
            if name not in self._stack.members:
                if self._stack.prune:
                    remove_service(self._draft, service.id)
                    self._warnings += removal_warnings(self._draft, service)
                action = STACK_ACTION_REMOVE if self._stack.prune else STACK_ACTION_KEEP
                yield DeployedPart(action, "service", service.id, name)

    def _check_volumes(self) -> None:
        """Refuse the volumes of other stacks. Call it before any service is written."""
        draft, names = self._draft, stack_volumes(self._stack.services)
        services = (e for e in (draft.all(Service) if names else ()) if not (e.pending_delete or e.one_off))
        specs = [current_revision(draft, each).spec for each in services]
        volumes = [each for name in names for each in draft.find(Volume, BY_VOLUME, name)]
        self._refusals += map(
            FailedPrecondition, foreign_volume_texts(self._stack.name, names, volumes, specs)
        )

    def _check_ports(self, parts: list[DeployedPart], before: dict[str, ServiceSpec]) -> None:
        """Refuse ports and routes that two services have now that all are written. Until then, they may be on the move.

        Left out are services that were refused, and those of other parts: a large stack was checked as a whole.
        """
        written = {
            part.name: part.id
            for part in parts
            if part.kind == "service" and part.name in self._stack.members
        }
        unwritten = self._stack.members - written.keys()
        for name, id in written.items():
            service = self._draft.get(Service, id)
            assert service is not None, "the service was just written"
            try:
                claim_endpoint(
                    self._draft, current_revision(self._draft, service).spec, before.get(name), unwritten
                )
            except Refused as error:
                self._refusals.append(reworded(error, f"service {name}: {error}"))

    def _check_moves(self, before: dict[str, ServiceSpec], closed: set[str]) -> None:
        """Refuse what loses a protection by going to another service. That shows only once all are written."""
        if not self._refusals:
            services = services_of(self._draft, self._stack.name)
            staying = services.keys() - self._stack.prunes_later
            after = {name: current_revision(self._draft, services[name]).spec for name in staying}
            self._refusals += unprotected_moves(before, after, sorted(after.keys() & self._stack.members))
            if not self._stack.is_part:
                self._refusals += unprotected_requests(self._draft, before, after)
                self._refusals += ended_maintenance(self._draft, before, after, closed)

    # --- networks ----------------------------------------------------------------------------------

    def _network(self, spec: NetworkSpec) -> DeployedPart:
        found = self._draft.find(Network, BY_NAME, spec.name)
        if not found:
            network = create_network(self._draft, spec, self._rng)
            return DeployedPart(STACK_ACTION_CREATE, "network", network.id, spec.name)
        network = found[0]
        self._check_owner(network.spec.labels)
        if lacking := list(_lacking_protections(network.spec, spec)):
            raise FailedPrecondition(
                f"it exists without {' and '.join(lacking)}, and a network cannot be changed; give it a new `name:` in "
                "the file, so that the deploy moves its services to a new network"
            )
        if differing := list(_fixed_differences(network.spec, spec)):
            is_risk = not _PROTECTING_SETTINGS.isdisjoint(differing)
            (self._warnings if is_risk else self._harmless).append(
                f"network {spec.name} was not updated, because {listed(differing)} cannot be "
                "changed; to apply the file's settings, remove the stack and deploy it again"
            )
        return DeployedPart(STACK_ACTION_KEEP, "network", network.id, spec.name)

    def _check_owner(self, labels: dict[str, str]) -> None:
        """Refuse to take over what does not belong to the stack."""
        if (owner := stack_of(labels)) != self._stack.name:
            if project := project_of(labels):
                raise AlreadyExists(
                    f"it belongs to project {project} of `docker compose`; write `external: true` in the file to use "
                    f"it, or remove it with `docker compose -p {project} down`, which keeps the volumes"
                )
            whose = f"belongs to stack {owner}" if owner else "was not made by a stack"
            raise AlreadyExists(
                f"it exists, and {whose}; write `external: true` in the file to use it, or choose another name"
            )

    # --- secrets and configs -----------------------------------------------------------------------

    def _file(self, wanted: NewFile) -> DeployedPart:
        spec, noun = wanted.spec, wanted.spec.kind.name.lower()
        found = self._draft.find(StoredFile, BY_NAME, file_key(spec.kind, spec.name))
        if not found:
            file = create_file(self._draft, spec, wanted.data, self._rng, self._now_ns)
            return DeployedPart(STACK_ACTION_CREATE, noun, file.id, spec.name)
        present = found[0]
        keeps = kept_version(self._draft, present, wanted.data, self._had)
        file, _ = update_file(
            self._draft,
            present.id,
            present.meta.version,
            spec,
            None if keeps else wanted.data,
            self._rng,
            self._now_ns,
            roll=False,
            together=self._stack.members,
            by_deploy=True,
        )
        before, after = present.versions[-1].number, file.versions[-1].number
        if keeps or before != after:
            self._check_owner(present.spec.labels)
        if keeps:
            self._kept_versions[spec.kind, spec.name] = keeps
            self._warnings.append(kept_version_warning(self._draft, file, wanted.data, keeps))
        changed = list(_label_changes(present.spec.labels, spec.labels))
        if before != after:
            self._renewed.append(file)
            changed.append(FieldChange("version", str(before), str(after)))
        action = STACK_ACTION_UPDATE if before != after or file.spec != present.spec else STACK_ACTION_KEEP
        return DeployedPart(action, noun, file.id, spec.name, tuple(changed))

    # --- services ----------------------------------------------------------------------------------

    def _service(self, spec: ServiceSpec, service: Service | None) -> DeployedPart:
        stated, spec = statements_of(spec), with_kept_versions(spec, self._kept_versions)
        current = None if service is None else current_revision(self._draft, service)
        if current is not None:
            spec, kept = keep_in_deploy(self._draft, spec, current)
            self._harmless += kept
        check_ports_past_login(spec, None if current is None else current.spec)
        part = self._write_service(spec, service)
        written = current_revision(self._draft, get_service(self._draft, part.id))
        if written.deployed_protections != stated:
            self._draft.put(replace(written, deployed_protections=stated))
        return part

    def _write_service(self, spec: ServiceSpec, service: Service | None) -> DeployedPart:
        if service is None:
            for other in self._draft.find(Service, BY_NAME, spec.name):
                other_spec = current_revision(self._draft, other).spec
                if other_spec.one_off is not None:
                    raise AlreadyExists(f"a container has this name; remove it with `covey rm {other.name}`")
                self._check_owner(other_spec.labels)
            spec = self._with_named_volumes(spec, None)
            self._warn_of_volumes(spec, has_new_tasks=True)
            service = create_service(self._draft, spec, self._rng, self._author, together=self._stack.members)
            return DeployedPart(STACK_ACTION_CREATE, "service", service.id, spec.name)
        before = current_revision(self._draft, service)
        spec = with_kept_replicas_of(service, with_kept_settings(spec, before.spec), before.spec)
        spec = self._with_named_volumes(spec, service)
        spec = self._with_present_versions(spec, before.spec)
        update_service(
            self._draft,
            service.id,
            service.meta.version,
            spec,
            self._rng,
            author=self._author,
            together=self._stack.members,
        )
        self._order.retry_job(service.id, self._author)
        present = self._draft.get(Service, service.id)
        assert present is not None, "an update removes no service"
        after = current_revision(self._draft, present)
        self._warn_of_volumes(spec, has_new_tasks=after.restart_generation != before.restart_generation)
        if after.id == before.id:
            if service.update_status.state.paused and not service.hold:
                noun = "rollback" if service.update_status.state.rollback else "update"
                self._warnings.append(f"service {spec.name} has no changes, so its paused {noun} continues")
            return DeployedPart(
                STACK_ACTION_KEEP, "service", service.id, spec.name, revision_before=before.number
            )
        names = {network.id: network.spec.name for network in self._draft.all(Network)}
        return DeployedPart(
            STACK_ACTION_UPDATE,
            "service",
            service.id,
            spec.name,
            tuple(changes(before.spec, after.spec, names)),
            replaces_tasks=after.restart_generation != before.restart_generation,
            revision_before=before.number,
        )

    def _with_named_volumes(self, spec: ServiceSpec, service: Service | None) -> ServiceSpec:
        """Name the anonymous volumes of a Compose project or a database server, so that they outlive its tasks."""
        declared = self._stack.image_volumes.get(spec.name, ())
        if self._stack.maker is StackMaker.COMPOSE:
            before = None if service is None else current_revision(self._draft, service).spec
            spec = with_named_volumes(spec, before, declared, partial(keeps_tasks, self._draft, service))
        return with_database_volumes(self._draft, spec, service, declared or ())

    def _warn_of_volumes(self, spec: ServiceSpec, *, has_new_tasks: bool) -> None:
        if has_new_tasks:
            declared = self._stack.image_volumes.get(spec.name)
            is_project = self._stack.maker is StackMaker.COMPOSE
            self._warnings += anonymous_warnings(spec, declared, is_project=is_project)

    def _with_present_versions(self, spec: ServiceSpec, before: ServiceSpec) -> ServiceSpec:
        """Keep the versions of secrets and configs whose data is that of the newest one.

        There are such versions after a rollback: the next deployment of the files from before must restart nothing.
        """

        def kept(
            wanted: tuple[FileReference, ...], present: tuple[FileReference, ...]
        ) -> tuple[FileReference, ...]:
            known = {each.name: each for each in present}
            return tuple(self._present_version(each, known.get(each.file)) for each in wanted)

        container, known = spec.task.container, before.task.container
        container = replace(
            container,
            secrets=kept(container.secrets, known.secrets),
            configs=kept(container.configs, known.configs),
        )
        return replace(spec, task=replace(spec.task, container=container))

    def _present_version(self, wanted: FileReference, present: FileReference | None) -> FileReference:
        file = self._draft.get(StoredFile, present.file) if present is not None else None
        if present is None or file is None:
            return wanted
        newest, used = (
            self._draft.get(FileContent, content_id(file.id, number))
            for number in (wanted.version or file.versions[-1].number, present.version)
        )
        same = newest is not None and used is not None and newest.data == used.data
        return replace(wanted, version=present.version) if same else wanted


def _other_changes(parts: list[DeployedPart]) -> Iterator[str]:
    for part in parts:
        if part.kind != "service" and part.action != STACK_ACTION_KEEP:
            yield f"{'new ' if part.action == STACK_ACTION_CREATE else ''}{part.kind} {part.name}"


def _lacking_protections(present: NetworkSpec, wanted: NetworkSpec) -> Iterator[str]:
    if wanted.internal and not present.internal:
        yield "`internal: true`"
    if network_options.encrypted(wanted.options) and not network_options.encrypted(present.options):
        yield "the option `encrypted`"


def _without_encryption(spec: NetworkSpec) -> NetworkSpec:
    """A cluster may encrypt a network whose file does not ask for that."""
    return replace(
        spec, options={k: v for k, v in spec.options.items() if k not in network_options.ENCRYPTED}
    )


def _fixed_differences(present: NetworkSpec, wanted: NetworkSpec) -> Iterator[str]:
    """Name the settings in which a network differs from its file. Networks cannot be changed."""
    if present.driver != wanted.driver:
        yield "driver"
    before, after = (settings_of(_without_encryption(each)) for each in (present, wanted))
    for field in before.__struct_fields__:
        if getattr(before, field) != getattr(after, field):
            yield {"options": "driver_opts", "ipv4": "enable_ipv4", "ipv6": "enable_ipv6"}.get(field, field)


def _label_changes(before: dict[str, str], after: dict[str, str]) -> Iterator[FieldChange]:
    for key in {**after, **before}:
        if before.get(key) != after.get(key):
            yield FieldChange(f"label {key}", before.get(key, ""), after.get(key, ""))
