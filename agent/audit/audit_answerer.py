"""Answers requests for an audit, and tells the session what each audit has found."""

# shell: waits for audits

import asyncio
from collections.abc import Callable, Coroutine

import msgspec

import agent.session.events as session_events
from agent.audit.auditor import Auditor
from agent.session.messages import AuditAnswer, AuditQuestion
from covey.io import call_errors
from covey.model.diagnosis.audit import AuditReport, summary
from covey.model.diagnosis.host_files import HostFile


class AuditAnswerer:
    """Runs the audits that managers, or people on this host, ask for."""

    def __init__(
        self,
        auditor: Auditor,
        describe_host: Callable[[int], tuple[HostFile, ...]],
        spawn: Callable[[Coroutine[None, None, None], str], object],
        post: Callable[[session_events.AuditFinished | session_events.SelfAudited], None],
    ) -> None:
        self._auditor = auditor
        self._describe_host = describe_host
        self._spawn = spawn
        self._post = post

    async def for_manager(self, question: AuditQuestion) -> None:
        """Audit the node because a manager asked for it."""
        self._post(session_events.AuditFinished(await self._run_audit(question)))

    async def for_host(self, question: AuditQuestion) -> AuditAnswer:
        """Audit the node for somebody on this host. The audit is finished even if they hang up."""
        answered: asyncio.Future[AuditAnswer] = asyncio.get_running_loop().create_future()

        async def work() -> None:
            answer = await self._run_audit(question)
            if not answered.done():
                answered.set_result(answer)

        self._spawn(work(), "audit for this host")
        return await answered

    async def _run_audit(self, question: AuditQuestion) -> AuditAnswer:
        """Audit the node, and put the counts into its description."""
        answer = await self._auditor.answer(question)
        if not answer.refusal:
            self.report(answer.report)
        if question.file_bytes > 0:
            try:
                files = await asyncio.to_thread(self._describe_host, question.file_bytes)
            except Exception as error:  # noqa: BLE001
                call_errors.report("describing this host", error)
                return AuditAnswer(question.audit_id, refusal=call_errors.INTERNAL_ERROR)
            answer = msgspec.structs.replace(answer, files=files)
        return answer

    def report(self, report: AuditReport) -> None:
        """Put the counts of an audit into the node's description."""
        self._post(session_events.SelfAudited(summary(report)))
