"""Runs one build of buildx, and answers what its worker asks of the client."""

# shell: runs a build

import asyncio
import socket
import time
from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing, suppress

import msgspec

from covey.errors import FailedPrecondition
from covey.io.waiting import cancel_and_wait
from covey.model.containers.compose_client import PROJECT_LABEL
from gateway.v1.buildkit_pb2 import Order, Recipe

from ....builds.job import (
    PIECE_HEADER,
    AskAgent,
    AskFolder,
    AskLogin,
    AskSecret,
    AskUpload,
    BuildJob,
    BuildOutcome,
    ClientQuestion,
)
from ..builds import audited, make_folders, new_job, run_job
from ..cluster_images import PROGRESS_EVERY_S
from ..local_request import LocalRequest
from .options import read_recipe, recipe_warnings
from .progress import BuildProgress
from .sessions import BuildSessions

_QUESTION_BYTES_MAX = 4 * 1024 * 1024


class BuildkitSolve:
    """One `order`, with its `progress`."""

    def __init__(
        self, request: LocalRequest, sessions: BuildSessions, order: Order, progress: BuildProgress
    ) -> None:
        self._request, self._sessions, self._order, self._progress = request, sessions, order, progress

    async def build(self, recipe: Recipe) -> str:
        """Return the id of the image. Cancelling this ends the build."""
        options, given = read_recipe(self._order, recipe), dict(recipe.options)
        job = await new_job(
            self._request, options, given.get("platform", ""), of_compose=f"label:{PROJECT_LABEL}" in given
        )
        with audited(job) as note:
            await self._sessions.find(self._request, self._order.session)
            await make_folders(job)
            for each in recipe_warnings(self._order, recipe):
                self._progress.warn(each)
            note(outcome := await self._run(job, given))
        if outcome.error:
            raise FailedPrecondition(outcome.error)
        if options.session is not None and options.session.keeps_image:
            self._progress.note(f"writing image sha256:{outcome.image_id}")
        for name in options.names:
            self._progress.note(f"naming to {name}")
        self._progress.end()
        return outcome.image_id

    async def _run(self, job: BuildJob, given: Mapping[str, str]) -> BuildOutcome:
        ours, theirs = socket.socketpair()
        with theirs:
            ends = await asyncio.open_unix_connection(sock=ours, limit=_QUESTION_BYTES_MAX)
            answering = asyncio.create_task(self._answer_all(*ends, given))
            try:
                async with aclosing(run_job(job, theirs.fileno())) as events:
                    while not isinstance(event := await anext(events), BuildOutcome):
                        await self._progress.add_line(event)
                if answering.done():
                    answering.result()  # the worker only knows that it got no answer
                return event
            finally:
                ends[1].transport.abort()
                await cancel_and_wait(answering)

    async def _answer_all(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, given: Mapping[str, str]
    ) -> None:
        try:
            with suppress(ConnectionError):  # the worker has ended, and says why
                while line := await reader.readline():
                    question = msgspec.json.decode(line, type=ClientQuestion)
                    async with aclosing(self._answer(question, given)) as pieces:
                        async for piece in pieces:
                            if piece:
                                writer.write(PIECE_HEADER.pack(len(piece)) + piece)
                                await writer.drain()
                    writer.write(PIECE_HEADER.pack(0))
        finally:
            writer.transport.abort()

    async def _answer(
        self, question: ClientQuestion, given: Mapping[str, str]
    ) -> AsyncGenerator[bytes, None]:
        """A folder that several targets share has a session of its own."""
        shared = given.get(f"local-sessionid:{question.name}") if isinstance(question, AskFolder) else ""
        session = await self._sessions.find(self._request, shared or self._order.session)
        match question:
            case AskSecret():
                yield msgspec.json.encode(await session.secret(question.id))
            case AskLogin():
                yield msgspec.json.encode(await session.login(question.registry))
            case AskAgent():
                yield msgspec.json.encode(await session.has_agent(question.id))
            case AskFolder() | AskUpload():
                archive = (
                    session.folder(question.name, question.paths, question.ignored)
                    if isinstance(question, AskFolder)
                    else session.upload(question.address)
                )
                step, size, shown_s = (
                    self._progress.begin(f"[internal] load {question.what}"),
                    0,
                    time.monotonic(),
                )
                async with aclosing(archive):
                    async for piece in archive:
                        size += len(piece)
                        if time.monotonic() - shown_s > PROGRESS_EVERY_S:
                            shown_s = time.monotonic()
                            self._progress.transferred(step, size, is_done=False)
                        yield piece
                self._progress.transferred(step, size, is_done=True)
                self._progress.end()
