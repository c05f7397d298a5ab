"""`docker build`: receives the context, has `gateway.builds` build it, and passes on the output."""

# shell: runs the process of a build

import asyncio
import codecs
import logging
import os
import signal
import sys
import tempfile
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterator
from contextlib import aclosing, asynccontextmanager, contextmanager, suppress
from typing import IO

import msgspec
from aiohttp import web

from covey import limits
from covey.client.cluster import ClusterClient
from covey.client.cluster_images import ClusterImages
from covey.errors import FailedPrecondition
from covey.io import call_errors
from covey.io.host_mounts import HostMounts
from covey.io.process import find_program
from covey.io.syscalls import memfd_create
from covey.wire import audit_lines

from ...builds.cgroup import memory_limit
from ...builds.folders import BuildFolders
from ...builds.job import BuildJob, BuildOptions, BuildOutcome
from ...callers import find_caller
from ..compose_guard import check_build, is_compose
from ..docker_request import is_set
from ..errors import NotServed
from ..http_answers import error_line, json_line, stream_answer
from .build_query import build_warnings, read_build_options
from .cluster_images import archive_body, manager_of
from .images import check_platform
from .local_request import LocalRequest, LocalRoute, name_caller

_PIECE_BYTES = 64 * 1024
_NO_OUTCOME = "the builder was terminated before it produced an image; see its output above, and try again"

audit_log = logging.getLogger(audit_lines.__name__)


async def _build(request: LocalRequest) -> web.StreamResponse:
    http, config = request.http, request.config
    assert config is not None
    logins = http.headers.get("X-Registry-Config", "")
    options = read_build_options(list(http.query.items()), logins, memory_limit(config))
    job = await new_job(
        request, options, request.query.get("platform", ""), of_compose=is_compose(http.headers)
    )

    async def lines(context: IO[bytes]) -> AsyncGenerator[bytes, None]:
        is_quiet, held = is_set(request.query, "q"), ""
        yield b""  # for the headers
        async with aclosing(run_job(job, context.fileno(), build_warnings(request.query))) as events:
            async for event in events:
                if isinstance(event, BuildOutcome):
                    note(event)
                    for line in _last_lines(job, event, held, is_quiet=is_quiet):
                        yield line
                elif is_quiet:
                    held = (held + event)[-_PIECE_BYTES:]
                elif event:
                    yield json_line({"stream": event})

    with audited(job) as note:
        async with _received(request, await make_folders(job)) as context:
            return await stream_answer(request.http, "application/json", lines(context))


@contextmanager
def audited(job: BuildJob) -> Iterator[Callable[[BuildOutcome], None]]:
    """Write the audit lines of a build before and after the block. Gives the function that notes its outcome."""
    action = f"{job.client}: Build names={','.join(job.options.names[: limits.cluster_image_names_max])}"
    result = "the client has disconnected"

    def note(outcome: BuildOutcome) -> None:
        nonlocal result
        result = "failed" if outcome.error else f"ok, image sha256:{outcome.image_id}"

    audit_log.info("%s: begun", action)
    try:
        yield note
    except Exception as error:
        result = f"failed ({type(error).__name__})"
        raise
    finally:
        audit_log.info("%s: %s", action, result)


async def new_job(
    request: LocalRequest, options: BuildOptions, platform: str, *, of_compose: bool
) -> BuildJob:
    """Return the job for a client's build. Raises an error if this host cannot do it."""
    http, config = request.http, request.config
    assert config is not None
    check_platform(platform)
    async with manager_of(request) as channel:
        await ClusterImages(channel).list()  # a cluster that does not answer shows before a long build
        strict = (await ClusterClient(channel).cluster()).spec.strict_confinement is not False
    if of_compose:
        check_build((await request.follower.read())[0], options.names)
    if not find_program("buildah"):
        raise NotServed(
            f"manager {config.node_name} has no builder; run `apt install buildah` there, or use `covey build` on a "
            "machine that has one"
        )
    client = await asyncio.to_thread(name_caller, http, request.host)
    user = (await asyncio.to_thread(find_caller, http.transport)).user(request.follower.tables)
    return BuildJob(options, config, os.getpid(), client, user, request.host.caller, strict)


async def make_folders(job: BuildJob) -> BuildFolders:
    """Return the folders of builds. Raises an error if their disk is missing or short."""
    folders = BuildFolders(job.config.state)
    await asyncio.to_thread(HostMounts().require, folders.root, below=True)
    folders.root.mkdir(mode=0o700, exist_ok=True)
    folders.check_room()
    return folders


@asynccontextmanager
async def _received(request: LocalRequest, folders: BuildFolders) -> AsyncIterator[IO[bytes]]:
    """Give the whole context, in a file without a name. Clients stop sending when the answer begins."""
    with tempfile.TemporaryFile(dir=folders.root) as file:
        async for piece in archive_body(request):
            folders.check_room()
            await asyncio.to_thread(file.write, piece)
        file.seek(0)
        yield file


async def run_job(
    job: BuildJob, context: int, warnings: str = ""
) -> AsyncGenerator[str | BuildOutcome, None]:
    """Yield the output, and then the outcome. The supervisor bounds the time; closing this ends the build."""
    yield warnings
    with os.fdopen(memfd_create("job"), "wb") as told, os.fdopen(memfd_create("outcome"), "w+b") as answer:
        told.write(msgspec.json.encode(job))
        told.flush()
        process = await asyncio.create_subprocess_exec(
            *("unshare", "--mount", "--propagation=slave"),
            *(sys.executable, "-P", "-m", "gateway.builds.supervisor", str(told.fileno())),
            stdin=context,
            stdout=answer,
            stderr=asyncio.subprocess.PIPE,
            pass_fds=[told.fileno()],
            start_new_session=True,  # it cleans up after coveyd has killed the gateway's process group
        )
        assert process.stderr is not None
        decoder = codecs.getincrementaldecoder("utf-8")("replace")
        try:
            while piece := await process.stderr.read(_PIECE_BYTES):
                for line in decoder.decode(piece).splitlines(keepends=True):
                    yield line
            await process.wait()
        finally:
            if process.returncode is None:
                with suppress(ProcessLookupError):
                    os.kill(process.pid, signal.SIGTERM)
            call_errors.detach("ending a build", asyncio.ensure_future(process.communicate()))
        answer.seek(0)
        last = answer.read().rpartition(b"\n")[2]
    yield msgspec.json.decode(last, type=BuildOutcome) if last else BuildOutcome(error=_NO_OUTCOME)


def _last_lines(job: BuildJob, outcome: BuildOutcome, held: str, *, is_quiet: bool) -> list[bytes]:
    """Return the end of Docker's answer. Some clients take the id from `aux`, others from the text."""
    if outcome.error:
        return [
            *([json_line({"stream": held})] if held else []),
            error_line(FailedPrecondition(outcome.error)),
        ]
    if is_quiet:
        return [json_line({"stream": f"sha256:{outcome.image_id}\n"})]
    return [
        json_line({"aux": {"ID": f"sha256:{outcome.image_id}"}}),
        json_line({"stream": f"Successfully built {outcome.image_id[:12]}\n"}),
        *(json_line({"stream": f"Successfully tagged {name}\n"}) for name in job.options.names),
    ]


ROUTES: tuple[LocalRoute, ...] = (("POST", "/build", _build),)
