"""The cache of this host's builds in `docker system df` and `docker builder prune`. It is one record."""

# shell: measures and removes files

import asyncio
import time
from datetime import UTC, datetime

from aiohttp import web

from covey import limits
from covey.errors import InvalidArgument
from covey.io.process import require_program, run

from ...builds.folders import BuildFolders
from ..filters import parse_filters
from ..http_answers import json_answer
from .build_query import read_size
from .images import age_ns
from .local_request import LocalRequest, LocalRoute

_ID = "buildah"


async def _measure(request: LocalRequest) -> tuple[BuildFolders, int, int] | None:
    """Return the folders, the bytes of the cache, and its last use in ns. None if there is no cache."""
    if request.config is None:
        return None
    folders = BuildFolders(request.config.state)
    try:
        used_ns = folders.cache.stat().st_mtime_ns
    except FileNotFoundError:
        return None
    argv = [require_program("du", "coreutils"), "-sxB1", str(folders.root)]
    done = await run(argv, timeout_s=limits.disk_usage_timeout_s)  # it has a sum also if files went meanwhile
    return folders, int(done.stdout.partition(b"\t")[0] or 0), used_ns


async def cache_records(request: LocalRequest) -> list[dict[str, object]]:
    """Return Docker's `BuildCache`."""
    if not (found := await _measure(request)):
        return []
    folders, size, used_ns = found
    used = datetime.fromtimestamp(used_ns / 1e9, UTC).isoformat()
    with folders.try_lock() as is_free:
        state = {"InUse": not is_free, "Shared": False, "Size": size, "UsageCount": 1}
    about = {"ID": _ID, "Type": "regular", "Description": "the steps and base images of builds"}
    return [{**about, **state, "CreatedAt": used, "LastUsedAt": used}]


async def _prune(request: LocalRequest) -> web.StreamResponse:
    """`docker system prune` also sends its filters of labels; the cache has no labels."""
    filters = parse_filters(request.query.get("filters", ""), ("until", "unused-for", "label", "label!"))
    now_ns = time.time_ns()
    ages_ns = [age_ns(each, now_ns) for key in ("until", "unused-for") for each in filters.get(key, ())]
    kept = max(
        read_size(request.query, each) for each in ("keep-storage", "reserved-space", "max-used-space")
    )
    if read_size(request.query, "min-free-space"):
        raise InvalidArgument("min-free-space is not supported; use --keep-storage")
    if not filters.get("label") and (found := await _measure(request)):
        folders, size, used_ns = found
        is_wanted = size > kept and all(used_ns <= now_ns - each for each in ages_ns)
        if is_wanted and await asyncio.to_thread(_remove_unless_used, folders):
            return json_answer(200, {"CachesDeleted": [_ID], "SpaceReclaimed": size})
    return json_answer(200, {"CachesDeleted": None, "SpaceReclaimed": 0})


def _remove_unless_used(folders: BuildFolders) -> bool:
    with folders.try_lock() as is_free:
        if is_free:
            folders.remove_cache()
        return is_free


ROUTES: tuple[LocalRoute, ...] = (("POST", "/build/prune", _prune),)
