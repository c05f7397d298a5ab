"""The cache of this host's builds in `docker system df` and `docker builder prune`. It is one record."""

# shell: measures and removes files

import asyncio
import time
from dataclasses import dataclass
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

CACHE_ID, CACHE_DESCRIPTION = "buildah", "the steps and base images of builds"


@dataclass(frozen=True, slots=True)
class MeasuredCache:
    """The cache, its size, and its last use."""

    folders: BuildFolders
    size_bytes: int
    used_ns: int

    def is_in_use(self) -> bool:
        """Return whether a build runs."""
        with self.folders.try_lock() as is_free:
            return not is_free


async def measure_cache(request: LocalRequest) -> MeasuredCache | None:
    """Return the cache, if there is one."""
    if request.config is None:
        return None
    folders = BuildFolders(request.config.state)
    try:
        used_ns = folders.cache.stat().st_mtime_ns
    except FileNotFoundError:
        return None
    argv = [require_program("du", "coreutils"), "-sxB1", str(folders.root)]
    done = await run(argv, timeout_s=limits.disk_usage_timeout_s)  # it has a sum also if files went meanwhile
    return MeasuredCache(folders, int(done.stdout.partition(b"\t")[0] or 0), used_ns)


async def cache_records(request: LocalRequest) -> list[dict[str, object]]:
    """Return Docker's `BuildCache`."""
    if not (cache := await measure_cache(request)):
        return []
    used = datetime.fromtimestamp(cache.used_ns / 1e9, UTC).isoformat()
    state = {"InUse": cache.is_in_use(), "Shared": False, "Size": cache.size_bytes, "UsageCount": 1}
    about = {"ID": CACHE_ID, "Type": "regular", "Description": CACHE_DESCRIPTION}
    return [{**about, **state, "CreatedAt": used, "LastUsedAt": used}]


async def prune_cache(
    request: LocalRequest, unused_ns: int, kept_bytes: int, free_bytes: int
) -> MeasuredCache | None:
    """Remove the cache if it was not used for so long, and is larger than what may be kept. Returns what was removed."""
    if free_bytes:
        raise InvalidArgument("min-free-space is not supported; use --keep-storage")
    cache = await measure_cache(request)
    if (
        cache is None
        or cache.size_bytes <= kept_bytes
        or (unused_ns and cache.used_ns > time.time_ns() - unused_ns)
    ):
        return None
    return cache if await asyncio.to_thread(_remove_unless_used, cache.folders) else None


async def _prune(request: LocalRequest) -> web.StreamResponse:
    """`docker system prune` also sends its filters of labels; the cache has no labels."""
    filters = parse_filters(request.query.get("filters", ""), ("until", "unused-for", "label", "label!"))
    now_ns = time.time_ns()
    ages_ns = [age_ns(each, now_ns) for key in ("until", "unused-for") for each in filters.get(key, ())]
    kept = max(
        read_size(request.query, each) for each in ("keep-storage", "reserved-space", "max-used-space")
    )
    free = read_size(request.query, "min-free-space")
    if not filters.get("label") and (
        cache := await prune_cache(request, max(ages_ns, default=0), kept, free)
    ):
        return json_answer(200, {"CachesDeleted": [CACHE_ID], "SpaceReclaimed": cache.size_bytes})
    return json_answer(200, {"CachesDeleted": None, "SpaceReclaimed": 0})


def _remove_unless_used(folders: BuildFolders) -> bool:
    with folders.try_lock() as is_free:
        if is_free:
            folders.remove_cache()
        return is_free


ROUTES: tuple[LocalRoute, ...] = (("POST", "/build/prune", _prune),)
