"""Creates the services of an import stopped, and starts those that `start_rule` allows.

A service that has not started yet is created again when the export has changed.
"""

import dataclasses
import hashlib
from collections.abc import Collection, Mapping
from enum import Enum, auto

import msgspec
from msgspec.structs import replace

from covey import limits
from covey.client.actions import plan_stop_or_start
from covey.client.cluster_images import ClusterImages
from covey.client.views import PlanAction, ServiceDetail
from covey.errors import Refused, Unavailable
from covey.io.waiting import poll_until
from covey.model.specs import ServiceSpec

from ..history import changed_settings, settings_of
from ..inventory import image_names
from ..record import ServiceReceipt
from ..start_rule import StartFacts, Verdict, VolumeFacts, decide
from ..swarm_placement import written_folders
from ..translation import SERVICE, Named, Translation, needs
from .import_run import ImportRun
from .mount_facts import bound_folders, filled_anonymous_volumes

_REMOVAL_POLL_S = 0.1


class _State(Enum):
    """What the cluster has under the name of an exported service."""

    MISSING = auto()
    OUTDATED = auto()  # to be created again: made from an older export or without a login, or being removed
    WAITING = auto()  # created by an import, and kept stopped so far
    STARTED = auto()  # it has started once, so no import changes it any more
    FOREIGN = auto()  # not created by an import


class ServiceImport:
    """Imports the services. `present` are the cluster's, by name. Call `read`, and later `create_and_start`.

    The results are then in these attributes:

    * `left`: messages that say what is left to do.
    * `verdicts`: by name, for the services that had not started before this import.
    * `started`: the ids of all services that have started in the cluster, now or earlier, by name.
    * `running`: the names of the started services that should be running now.
    * `outdated`: the started services that were stopped again, or lack the swarm's newer spec or bound files.
    * `updated`: the started services that were given another image or environment in the cluster.
    """

    def __init__(self, run: ImportRun, wanted: Translation, present: Mapping[str, ServiceDetail]) -> None:
        self._run, self._wanted, self._present = run, wanted, present
        self._states = dict[str, _State]()
        self._stuck = dict[str, str]()  # by name: why a waiting service cannot be created again
        self._image_names = image_names(run.export)
        self.left = list[str]()
        self.verdicts = dict[str, Verdict]()
        self.started = dict[str, str]()
        self.running = set[str]()
        self.outdated = set[str]()
        self.updated = set[str]()

    async def read(self) -> None:
        """Find out what is to become of each service. Nothing changes."""
        self._states = {name: await self._state_of(name) for name in self._wanted.services}

    @property
    def to_create(self) -> list[str]:
        """The names of the services that are to be made from this export."""
        return [name for name, state in self._states.items() if state in (_State.MISSING, _State.OUTDATED)]

    async def _state_of(self, name: str) -> _State:
        record, detail = self._run.record, self._present.get(name)
        if detail is None:
            return _State.MISSING
        if not record.has_made(Named(SERVICE, name), detail.service.id):
            return _State.FOREIGN
        if detail.service.pending_delete:
            return _State.OUTDATED
        if (
            not detail.service.stopped
            or name not in record.held
            or await self._run.cluster.tasks(detail.service.id)
        ):
            return _State.STARTED
        before, now = record.receipts.get(name, ServiceReceipt()), self._receipt(name)
        # An import creates only revision 1, so a later revision is a change by the user, which must not be lost.
        is_edited = detail.revision.number > 1
        # The export is unchanged, or an edited service has no receipt to compare with. Then only a new registry login
        # is a reason to create the service again.
        if before.digest == now.digest or (is_edited and not before.digest):
            return _State.OUTDATED if now.has_login > before.has_login and not is_edited else _State.WAITING
        if now.version < before.version:
            self._stuck[name] = "it was made from a newer export than this; import that one, or export again"
        elif is_edited:
            self._stuck[name] = (
                f"it was changed here, and the export or --to has changed, too; run `covey service rm {name}`, repeat "
                "the import, and make your changes again"
            )
        return _State.WAITING if name in self._stuck else _State.OUTDATED

    def _receipt(self, name: str) -> ServiceReceipt:
        """Return the receipt that a service would get if it were created from this export."""
        source, spec = self._wanted.sources[name], self._wanted.services[name]
        made_from = (
            settings_of(source),
            source.image_id,
            source.image_digest,
            sorted(spec.task.placement.constraints),
        )
        digest = hashlib.sha256(msgspec.json.encode(made_from, order="deterministic")).hexdigest()[:32]
        has_login = not source.image_id and self._run.tell.login(spec.task.container.image) is not None
        return ServiceReceipt(digest, source.version, has_login)

    async def create_and_start(
        self, parts: Collection[Named], digests: Mapping[str, str], volumes: Mapping[str, VolumeFacts]
    ) -> None:
        """Create the missing and outdated services, then start those that the rule allows.

        `parts` are the objects that the cluster has, such as networks, secrets and configs. `digests` are the cluster's
        digests of the saved images, by Docker's ids.
        """
        ids = dict[str, str]()
        for name, state in self._states.items():
            if state is _State.STARTED:
                self._check_started(name)
            elif state is not _State.FOREIGN:
                spec, detail = self._new_spec(name, digests), self._present.get(name)
                if detail is not None and state is _State.WAITING:
                    spec, ids[name] = detail.revision.spec, detail.service.id
                elif lacking := [str(each) for each in needs(spec) if each not in parts]:
                    self.left.append(f"service {name} is not created: it needs {', '.join(lacking)}")
                    continue
                facts = await self._facts(spec, ids.get(name, ""), volumes)
                try:
                    ids[name] = ids.get(name) or await self._create(spec, detail, decide(facts))
                except Refused as error:
                    self.left.append(f"service {name} is not created: {error}")
                    continue
                self._run.record.made[str(Named(SERVICE, name))] = ids[name]
                # Decide again: the scheduler can be asked only about a service that exists.
                self.verdicts[name] = decide(
                    dataclasses.replace(facts, no_node=await self._why_no_node(ids[name]))
                )
        for name, verdict in self.verdicts.items():
            self._report(name, verdict)
            if verdict.starts:
                await self._start(name, ids[name])
        await self._run.save()

    def _check_started(self, name: str) -> None:
        """Note that a service has started before, and report it if it is outdated. The service is not changed."""
        detail, record, source = self._present[name], self._run.record, self._wanted.sources[name]
        record.held.discard(name)
        record.made[str(Named(SERVICE, name))] = self.started[name] = detail.service.id
        live = (self._run.swarm.services or {}).get(name, source)
        is_at_rest = detail.revision.spec.mode.kind.job or live.last_run.has_ended
        if not (detail.service.stopped or is_at_rest):
            self.running.add(name)
        if self._has_other_release(name):
            self.updated.add(name)
        receipt, runs_there = record.receipts.get(name, self._receipt(name)), name in self._run.swarm.running
        if changed_settings(source, live) or receipt.digest != self._receipt(name).digest:
            state = "does not have the later changes made in the swarm"
        elif detail.service.stopped and not is_at_rest:
            state = f"was stopped; `covey service start {name}` starts it"
        elif (runs_there or receipt.is_for_test_run) and any(written_folders(self._run.export, source)):
            state = "does not have the swarm's later writes to its bind mounts"
        else:
            return
        remedy = f"To move it again, run `covey service rm {name}`, and repeat the import"
        text = f"service {name} has started here before, and {state}. {remedy}"
        # The move is incomplete if only the swarm runs the service, or if only a test run is left of it.
        if (runs_there and detail.service.stopped) or (receipt.is_for_test_run and not runs_there):
            self.left.append(text)
        else:
            self._run.tell.warn(text)
        self.outdated.add(name)

    def _has_other_release(self, name: str) -> bool:
        """Tell whether its owner has given a service another image or environment than the swarm has."""
        now, wanted = self._present[name].revision, self._wanted.services[name].task.container
        has = now.spec.task.container
        is_same_image = has.image == self._image_names.get(name, wanted.image) and wanted.image_digest in (
            "",
            has.image_digest,
        )
        return now.number > 1 and not (is_same_image and {*has.env} == {*wanted.env})

    def _new_spec(self, name: str, digests: Mapping[str, str]) -> ServiceSpec:
        """Return the spec of the export, with the image that the service ran."""
        source, spec = self._wanted.sources[name], self._wanted.services[name]
        container = spec.task.container
        if source.image_id:  # a plan loads no images, so the digest may be missing
            container = replace(
                container, image=self._image_names[name], image_digest=digests.get(source.image_id, "")
            )
        else:
            container = replace(container, registry_auth=self._run.tell.login(container.image))
        return replace(spec, task=replace(spec.task, container=container))

    async def _facts(self, spec: ServiceSpec, id: str, volumes: Mapping[str, VolumeFacts]) -> StartFacts:
        """Gather what the start rule needs. `id` is empty if the service is yet to be created."""
        run, source = self._run, self._wanted.sources[spec.name]
        idle = (name for name, state in self._states.items() if state in (_State.WAITING, _State.OUTDATED))
        others = [self._present[name].revision.spec for name in sorted(self._present.keys() - set(idle))]
        return StartFacts(
            source,
            spec,
            run.swarm,
            list(run.nodes.values()),
            run.targets,
            outdated=self._stuck.get(spec.name, ""),
            image_problem=""
            if source.image_id and not id
            else await ClusterImages(self._run.cluster.channel).why_missing(spec, id),
            volumes=volumes,
            anonymous=await filled_anonymous_volumes(run, source),
            folders=await bound_folders(run, source, spec, others),
            start_anyway=run.options.start_anyway,
        )

    async def _why_no_node(self, id: str) -> str:
        """Return the scheduler's reason if it could assign no task of the service to a node, by a dry run of the start.

        With `--plan` it is not asked: the labels, images and volumes that it would go by were not created.
        """
        if self._run.options.plan:
            return ""
        cluster = self._run.cluster
        steps = (await plan_stop_or_start(cluster, await cluster.get_service(id), stopped=False)).steps
        return steps[0].reason if steps and all(each.action is PlanAction.WAIT for each in steps) else ""

    async def _create(self, spec: ServiceSpec, old: ServiceDetail | None, verdict: Verdict) -> str:
        """Create a service stopped, and return its id. `verdict` only affects the message.

        An `old` service is removed first and not updated: a failed update would roll back to the old release, which
        would then run on the new data.
        """
        run, name, key = self._run, spec.name, str(Named(SERVICE, spec.name))
        run.tell.say(f"create {key}{' again' if old else ''}{'' if verdict.starts else ', stopped'}")
        if run.options.plan:
            return ""
        if old is not None:
            await self._remove(old)
        run.record.made[key], run.record.receipts[name] = "", self._receipt(name)
        run.record.held.add(name)
        await run.save()
        container = spec.task.container
        try:
            resolves = not container.image_digest and "@" not in container.image
            id, warnings = await run.cluster.create_service(spec, resolves, stopped=True)
        except Refused:
            del run.record.made[key]
            raise
        for warning in warnings:
            run.tell.warn(warning if warning.startswith(f"{key}:") else f"{key}: {warning}")
        return id

    async def _remove(self, old: ServiceDetail) -> None:
        cluster = self._run.cluster
        if not old.service.pending_delete:
            await cluster.remove_service(old.service.id)

        async def is_gone() -> bool:
            return old.service.name not in await cluster.service_names()

        if not await poll_until(is_gone, _REMOVAL_POLL_S, limits.converge_reconnect_s):
            raise Unavailable(f"service {old.service.name} is still being removed; repeat the command")

    def _report(self, name: str, verdict: Verdict) -> None:
        obstacles = ". Also, ".join(each.text for each in verdict.obstacles)
        for doubt in verdict.unknown:
            self._run.tell.warn(f"for service {name}, it is not known {doubt}")
        if verdict.at_rest:
            self._run.tell.warn(
                f"service {name} stays stopped: {verdict.at_rest}{obstacles and '. But '}{obstacles}"
            )
        elif obstacles:
            self.left.append(f"service {name} is stopped: {obstacles}")

    async def _start(self, name: str, id: str) -> None:
        """Start a service. The record first notes that tasks may use its volumes, and whether this is a test run."""
        run = self._run
        run.tell.say(f"start service {name}")
        self.started[name] = id
        self.running.add(name)
        if run.options.plan:
            return
        for mount in self._wanted.sources[name].volumes:
            copies = run.record.copies.get(mount.name, {})
            is_test_run = any(
                each.name in run.swarm.running and own.writes for each, own in run.export.users(mount.name)
            )
            new = ((node, each) for node, each in copies.items() if not each.released)
            copies |= {node: replace(each, released=True, is_for_test_run=is_test_run) for node, each in new}
        receipt = run.record.receipts.get(name, self._receipt(name))
        run.record.receipts[name] = replace(receipt, is_for_test_run=name in run.swarm.running)
        await run.save()
        await run.cluster.start_service(id)
        run.record.held.discard(name)
