"""Runs audits of this node, on request and periodically, one at a time."""

# shell: waits for each part of the node to check itself

import asyncio
import logging
import time
from collections.abc import Callable, Coroutine
from dataclasses import replace
from random import Random

from agent.audit_result import AuditResult, merge_results
from agent.dns.names import Names
from agent.images.collection import count_unused, used_images
from agent.images.images import Images
from agent.network.networks import Networks
from agent.proxy.proxy import Proxy
from agent.runtime.runtime import Runtime
from agent.session.messages import AuditAnswer, AuditQuestion
from covey import limits
from covey.errors import CoveyError
from covey.io import call_errors
from covey.model.diagnosis.audit import AuditReport

from . import findings
from .known_tasks import KnownTasks, container_processes

log = logging.getLogger(__name__)


class Auditor:
    """Audits all parts of the node. `known` returns what the agent knows of its tasks at this moment."""

    def __init__(
        self,
        runtime: Runtime,
        images: Images,
        networks: Networks,
        names: Names,
        known: Callable[[], KnownTasks],
        proxy: Proxy | None = None,
    ) -> None:
        self._proxy = proxy
        self._runtime = runtime
        self._images = images
        self._networks = networks
        self._names = names
        self._get_known = known
        self._lock = asyncio.Lock()
        self.requests_waiting = 0  # the one that is being answered included
        self.settle_ms = limits.audit_settle_ms

    async def answer(self, question: AuditQuestion) -> AuditAnswer:
        """Audit the node for somebody who asked. Errors become a `refusal` in the answer; none is raised."""
        if self.requests_waiting >= limits.audits_at_once:
            return AuditAnswer(
                question.audit_id,
                refusal=f"{self.requests_waiting} other audits of this node are waiting already; try again later",
            )
        self.requests_waiting += 1
        try:
            async with asyncio.timeout(limits.audit_node_s):
                return AuditAnswer(question.audit_id, await self.audit(repair=question.repair))
        except TimeoutError:
            return AuditAnswer(
                question.audit_id,
                refusal=f"the audit took longer than {limits.audit_node_s:g} s; check the node's load",
            )
        except (CoveyError, OSError) as error:
            return AuditAnswer(question.audit_id, refusal=str(error) or repr(error))
        except Exception as error:  # noqa: BLE001  tasks do not depend on audits
            call_errors.report("an audit", error)
            return AuditAnswer(question.audit_id, refusal=f"internal error: {error!r}")
        finally:
            self.requests_waiting -= 1

    async def audit(self, *, repair: bool = False) -> AuditReport:
        """Audit the node. With `repair`, repair what was found and audit again."""
        async with self._lock:
            before = after = await self._confirmed_findings()
            if repair and before.findings:
                log.warning("repairing %d problems", len(before.findings))
                errors = await self._repair()
                after = await self._confirmed_findings()
                after = replace(after, remarks=(*errors, *after.remarks))
            known = self._get_known()
            remarks, unused = await self._unused_images(known)
            after = replace(after, remarks=(*after.remarks, *remarks))
            return findings.build_report(before, after, known, unused, time.time_ns())

    async def run_periodically(self, rng: Random, publish: Callable[[AuditReport], None]) -> None:
        """Audit the node periodically, until cancelled.

        The pauses are random, so that nodes do it at different times. Problems are reported only by a second audit:
        a closed connection to a lost host keeps the links of a removed task until its next retransmission.
        """
        while True:
            await asyncio.sleep(limits.audit_period_s * rng.uniform(0.5, 1.5))
            try:
                if (report := await self.audit()).findings:
                    await asyncio.sleep(limits.audit_repeat_s)
                    report = await self.audit()
            except (CoveyError, OSError) as error:
                log.warning("the periodic audit of this node failed: %s", error)
                continue
            except Exception:
                log.exception("the periodic audit of this node failed because of a bug in Covey")
                continue
            for each in report.findings:
                log.warning("audit: %s %s: %s", each.kind, each.place, each.words)
            if report.findings:
                log.warning(
                    "the audit found %d problems; `covey system audit --repair` repairs them",
                    len(report.findings),
                )
            else:
                log.info("the audit found no problems; %d things compared", report.compared)
            publish(report)

    async def _confirmed_findings(self) -> AuditResult:
        """Audit, and again a moment later if there are findings: what was only being changed is gone then."""
        first = await self._audit_once()
        if not first.findings:
            return first
        await asyncio.sleep(self.settle_ms / 1000)
        return findings.confirmed(first, await self._audit_once())

    async def _audit_once(self) -> AuditResult:
        parts: tuple[tuple[str, Callable[[], Coroutine[None, None, AuditResult]]], ...] = (
            ("containers", self._audit_containers),
            ("leftovers of containers", lambda: self._runtime.audit(self._is_known)),
            ("networks", self._audit_networks),
            ("names", self._names.audit),
            ("the proxy", self._audit_proxy),
        )
        return merge_results([await self._audit_part(*each) for each in parts])

    async def _audit_part(
        self, part: str, audit: Callable[[], Coroutine[None, None, AuditResult]]
    ) -> AuditResult:
        """One part's result, or a remark that it could not be checked."""
        try:
            return await audit()
        except (CoveyError, OSError) as error:
            return AuditResult(remarks=(f"could not check {part}: {error}",))

    async def _audit_containers(self) -> AuditResult:
        observed = await self._runtime.list()
        # Read the records after the containers: a container is made after its task's record.
        return findings.compare_containers(self._get_known(), observed)

    async def _audit_networks(self, *, repair: bool = False) -> AuditResult:
        observed, with_network = await self._runtime.list(), self._get_known().with_network
        processes = container_processes(each for each in observed if each.id in with_network)
        return await self._networks.audit(repair=repair, processes=processes)

    async def _audit_proxy(self, *, repair: bool = False) -> AuditResult:
        return await self._proxy.audit(repair=repair) if self._proxy else AuditResult()

    def _is_known(self, task_id: str) -> bool:
        return task_id in self._get_known().tasks

    async def _unused_images(self, known: KnownTasks) -> tuple[tuple[str, ...], tuple[int, int]]:
        try:
            contents = await self._images.list()
        except (CoveyError, OSError) as error:
            return (f"could not check images: {error}",), (0, 0)
        unused = count_unused(contents, used_images(contents.images, known.images))
        return (), (unused.images, unused.bytes)

    async def _repair(self) -> list[str]:
        """Have each part restore what should be; returns errors for people to read."""
        errors = []
        steps: tuple[tuple[str, Callable[[], Coroutine[None, None, object]]], ...] = (
            ("containers", self._remove_orphans),
            ("leftovers of containers", lambda: self._runtime.remove_garbage(self._is_known)),
            ("networks", lambda: self._audit_networks(repair=True)),
            ("names", lambda: self._names.audit(repair=True)),
            ("the proxy", lambda: self._audit_proxy(repair=True)),
        )
        for part, repair in steps:
            try:
                await repair()
            except (CoveyError, OSError) as error:
                log.error("could not repair %s: %s", part, error)
                errors.append(f"could not repair {part}: {error}")
        return errors

    async def _remove_orphans(self) -> None:
        for each in await self._runtime.list():
            if not self._is_known(each.id):
                log.warning("removing container %s, which belongs to no task of this node", each.id)
                await self._runtime.remove(each.id)
