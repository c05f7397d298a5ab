"""Implements `Images` with skopeo and containers/storage."""

# shell: runs skopeo and containers-storage

import asyncio
import hashlib
import logging
import os
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Sequence
from collections.abc import Set as AbstractSet
from functools import partial
from pathlib import Path
from tempfile import NamedTemporaryFile, mkdtemp

from agent.images.images import (
    FetchImage,
    FindLogin,
    ImageLayer,
    LocalImage,
    MakeRoom,
    PresentImage,
    StoreContents,
)
from agent.images.selection import repository_key
from agent.images.signature_policy import refusal_remedy
from covey import limits
from covey.errors import CoveyError, InvalidArgument, NotFound, ResourceExhausted, Unavailable
from covey.images.registry import (
    is_disk_full,
    policy_refusal,
    rate_limit_text,
    skopeo,
    skopeo_error,
    skopeo_options,
    timeout_error,
    without_debug,
)
from covey.io.architecture import architecture
from covey.io.cleanup import clean_up
from covey.io.clock import now_ms
from covey.io.files import free_bytes
from covey.io.own_thread import run_to_end
from covey.io.process import ProcessResult, ProcessTimeout, require_program, run
from covey.io.reserved_room import keep_ballast
from covey.io.waiting import cancel_and_wait, result_of
from covey.model.images.reference import Reference, parse
from covey.model.images.registries import DEFAULTS, RegistrySettings
from covey.model.quantity import data_size
from covey.model.specs import RegistryAuth

from .containers_storage import (
    FROM_CLUSTER,
    PULLED,
    StoreCommands,
    StoredImage,
    configuration,
    contents,
    images,
    layer_id,
    lowerdirs,
    unpacked_digests,
)
from .failed_pulls import FailedPulls
from .host_policy import PolicyDemand, find_policy, read_demand
from .pull_progress import PullProgress, is_busy_with_store

_log = logging.getLogger(__name__)
_NOTHING = (b"", b"[]", b"null")
_EXPORT_POLL_S = 0.05
_ASKS_FOR_BLOB = b"/blobs/sha"  # in skopeo's debug messages, and only after the manifest


class SkopeoImages:
    """Implements `Images`.

    Images are in `root`; `run_dir` has what ends with a reboot. `registries` says how this host reaches registries.
    `make_room` is called when there is no space for an image, and returns whether there is more now. `policy` is the file
    that says which images must be signed; empty for the usual one.
    """

    def __init__(
        self, root: Path, run_dir: Path, registries: RegistrySettings = DEFAULTS, policy: str = ""
    ) -> None:
        self._root = root
        # On the disk that is measured and collected, unlike skopeo's /var/tmp.
        self._downloads = root / "pulls"
        self._ballast = root / "reserved"
        self._run = run_dir / "images"
        self._store = StoreCommands(str(self._root), str(self._run))
        self._architecture = architecture()
        self._registries = registries
        self._known: dict[str, tuple[str, LocalImage]] = {}  # with the mark of the demand that it has met
        self._pulling: dict[str, asyncio.Task[LocalImage]] = {}  # each is named by that mark
        self._pull_slots = asyncio.Semaphore(limits.image_pulls_at_once)
        self._queued = set[str]()  # pulls that wait for a slot
        self._copying = dict[str, tuple[Reference, PullProgress]]()  # with the registry or mirror in use
        self._failed = FailedPulls()
        self._counted = set[str]()  # pulls under way that have got a manifest from the registry itself
        self._removal = asyncio.Lock()
        self._listed = b"", StoreContents()  # the last list, with the digest of the index that it is from
        self._policy = policy
        self._is_prepared = False
        self.make_room: MakeRoom | None = None
        self.pulls = 0  # how many images were pulled from a registry

    async def open(self) -> None:
        """Remove what the previous agent was downloading when it was killed."""
        await asyncio.to_thread(clean_up, self._downloads)

    async def close(self) -> None:
        """Cancel pulls that are under way, which removes their downloads."""
        await cancel_and_wait(*self._pulling.values())

    async def ensure(self, reference: str, auth: RegistryAuth | FindLogin | None = None) -> LocalImage:
        """See `Images.ensure`. While an image is being pulled, further callers wait for the same pull."""
        demand = await self._demand(reference)

        async def get() -> LocalImage:
            self._failed.require_due(demand.reference, now_ms())
            login = await auth() if callable(auth) else auth
            return await self._get_anew(demand, lambda: self._pull(demand, login))

        return await self._ensure(demand, get)

    async def ensure_from(self, reference: str, fetch: FetchImage) -> LocalImage:
        """See `Images.ensure_from`."""
        demand = await self._demand(reference)
        if demand.mark:
            raise demand.refusal(
                "it was loaded or built into the cluster, so it has no signature; push and sign it, and remove the "
                "cluster's with `covey image rm`"
            )
        return await self._ensure(demand, lambda: self._get_anew(demand, lambda: self._import(demand, fetch)))

    async def _demand(self, reference: str) -> PolicyDemand:
        return await asyncio.to_thread(read_demand, self._policy, parse(reference))

    async def _ensure(self, demand: PolicyDemand, get: Callable[[], Awaitable[LocalImage]]) -> LocalImage:
        mark, known = self._known.get(demand.reference.pull_name, ("", None))
        if known is not None and mark == demand.mark and await asyncio.to_thread(_has_all_layers, known):
            return known
        return await self._shared(demand, lambda: self._find_or_get(demand, get))

    async def pull(self, reference: str, auth: RegistryAuth | None = None) -> LocalImage:
        """See `Images.pull`."""
        demand = await self._demand(reference)
        return await self._shared(demand, lambda: self._get_anew(demand, lambda: self._pull(demand, auth)))

    def delay(self, reference: str) -> str:
        """See `Images.delay`."""
        name = parse(reference).pull_name
        limited = {
            each: source for each, (source, progress) in self._copying.items() if progress.is_rate_limited
        }
        if name in limited:
            return rate_limit_text(limited[name])
        return (
            "its pull is queued behind other pulls that are delayed by a registry's rate limit"
            if limited and name in self._queued
            else ""
        )

    async def _shared(
        self, demand: PolicyDemand, work: Callable[[], Coroutine[None, None, LocalImage]]
    ) -> LocalImage:
        name = demand.reference.pull_name
        while (pull := self._pulling.get(name)) is not None and pull.get_name() != demand.mark:
            await asyncio.wait([pull])  # what it gets has met another demand
        if pull is None:
            pull = asyncio.create_task(work(), name=demand.mark)
            self._pulling[name] = pull
            pull.add_done_callback(lambda done: self._pull_ended(name, done))
        return await result_of(pull)  # if one caller is cancelled, the others still get the image

    def _pull_ended(self, name: str, pull: "asyncio.Task[LocalImage]") -> None:
        self._pulling.pop(name, None)
        self._queued.discard(name)
        if not pull.cancelled() and pull.exception() is None:
            self._known[name] = (pull.get_name(), pull.result())

    async def list(self) -> StoreContents:
        """See `Images.list`."""
        if not self._root.exists():
            return StoreContents()
        before = await asyncio.to_thread(_index_digest, self._root)
        if before and before == self._listed[0]:  # each `docker run` asks, and Compose several times
            return self._listed[1]
        listed = await self._storage("images", "--json")
        layers = await self._storage("layers", "--json")
        found = contents(listed.stdout, layers.stdout, str(self._root))
        if before == await asyncio.to_thread(_index_digest, self._root):
            self._listed = before, found
        return found

    async def configuration(self, image_id: str) -> bytes:
        """See `Images.configuration`."""
        done = await self._answer("get-image-data", image_id, f"sha256:{image_id}")
        if done.code != 0:
            raise NotFound(f"there is no image {image_id} on this node ({done.reason})")
        return done.stdout

    async def read_layer(self, layer: ImageLayer) -> AsyncGenerator[bytes, None]:
        """See `Images.read_layer`. It goes through a file: with a pipe, a slow reader would keep the store locked."""
        if 0 <= free_bytes(self._root) < layer.bytes + limits.blob_disk_free_bytes:
            raise ResourceExhausted(
                f"not enough space in {self._root} to export a layer of {data_size(layer.bytes)}; see `covey system df`"
            )
        self._downloads.mkdir(exist_ok=True, mode=0o700)
        with NamedTemporaryFile(dir=self._downloads, buffering=0) as file:
            program = require_program("containers-storage", "containers-storage")
            argv = self._store.containers_storage(
                program, "diff", "--uncompressed", "--file", file.name, layer_id(layer)
            )
            export = asyncio.ensure_future(run(argv, timeout_s=limits.image_unpack_timeout_s))
            try:
                while True:
                    has_ended = export.done()
                    if piece := await run_to_end(partial(file.read, limits.archive_message_bytes)):
                        yield piece
                    elif has_ended:
                        break
                    else:
                        await asyncio.wait([export], timeout=_EXPORT_POLL_S)
                self._checked(export.result())
            finally:
                await cancel_and_wait(export)

    async def remove(self, image: PresentImage, name: str = "") -> bool:
        """See `Images.remove`. Later requests for the image wait until it is removed, and pull it again."""
        gone = (
            {name}
            if name
            else {*image.names, *(n for n, (_, known) in self._known.items() if known.id == image.id)}
        )
        if gone & self._pulling.keys():
            return False
        for each in gone:
            self._known.pop(each, None)
        left = [each for each in image.names if each not in gone]
        async with self._removal:
            if left:
                names = [option for each in left for option in ("--name", each)]
                await self._storage("set-names", *names, image.id)
            else:
                await self._storage("delete-image", image.id)
        return True

    async def remove_leftovers(self) -> None:
        """See `Images.remove_leftovers`."""
        await self._remove_leftovers(frozenset())

    async def _remove_leftovers(self, ended: AbstractSet[str]) -> None:
        """Remove the layers that no image has. The pulls of the names in `ended` need none of them any more."""
        async with self._removal:
            for layer in (await self.list()).leftovers:
                if self._pulling.keys() - ended:
                    return  # another pull may be about to use this layer
                await self._storage("delete-layer", layer_id(layer))

    async def _find_or_get(
        self, demand: PolicyDemand, get: Callable[[], Awaitable[LocalImage]]
    ) -> LocalImage:
        await self._wait_for_removals()
        found = await self._find(reference := demand.reference)
        if found is not None and demand.mark and demand.mark not in found.data:
            try:
                return await get()  # only the manifest and the signatures travel
            except CoveyError as error:
                raise type(error)(
                    f"{error}; the node's own copy cannot be used, as it was not checked by the current policy"
                ) from error
        if found is not None:
            local = await self._local(reference, found)
            if await asyncio.to_thread(_has_all_layers, local):
                return local
            _log.warning("layers of image %s are missing on disk; pulling it again", reference)
            await self._storage("delete-image", found.id)
        return await get()

    async def _wait_for_removals(self) -> None:
        """Wait until the removal of an image has ended. Another one does not touch what is being pulled."""
        if not self._is_prepared:
            await asyncio.to_thread(self._prepare)
            self._is_prepared = True
        async with self._removal:
            pass

    async def _get_anew(self, demand: PolicyDemand, copy: Callable[[], Awaitable[None]]) -> LocalImage:
        await self._wait_for_removals()
        self._queued.add(demand.reference.pull_name)
        async with self._pull_slots:
            self._queued.discard(demand.reference.pull_name)
            await copy()
        found = await self._find(reference := demand.reference)
        if found is None:
            raise Unavailable(
                f"image {reference} was pulled, but is not in the image store {self._root}; try again"
            )
        if demand.mark:
            await self._storage("set-image-data", "--file", os.devnull, found.id, demand.mark)
        return await self._local(reference, found)

    async def _find(self, reference: Reference) -> StoredImage | None:
        done = await self._answer("image", "--json", reference.pull_name)
        if done.code == 1 and done.stdout.strip() in _NOTHING:
            return None
        return next(iter(images(self._checked(done).stdout)), None)

    async def _pull(self, demand: PolicyDemand, auth: RegistryAuth | None) -> None:
        """Pull an image, and note how that has ended."""
        reference = demand.reference
        try:
            await self._copy_from_first_source(demand, auth)
        except CoveyError as error:
            if reference.pull_name in self._counted:
                self._failed.note_failure(reference, error, now_ms())
            raise
        finally:
            self._counted.discard(reference.pull_name)
        self._failed.note_success(reference)

    async def _copy_from_first_source(self, demand: PolicyDemand, auth: RegistryAuth | None) -> None:
        """Copy an image from a mirror of its registry, or else from the registry itself."""
        reference = demand.reference
        for mirror in self._registries.mirrors_of(reference):
            try:
                done = await self._with_room(
                    reference, partial(self._copy, mirror, demand, None, limits.image_mirror_stall_s)
                )
                if done.code == 0 or is_disk_full(done):
                    break
                raise skopeo_error(mirror, done)
            except CoveyError as error:
                _log.info("the mirror %s of %s failed: %s", mirror.registry, reference.registry, error)
        else:
            done = await self._with_room(
                reference, partial(self._copy, reference, demand, auth, limits.image_pull_stall_s)
            )
        if is_disk_full(done):
            await self._remove_leftovers({reference.pull_name})
        if said := policy_refusal(done):
            raise demand.refusal(f"{said}; {refusal_remedy(said, demand.requirements)}")
        if done.code != 0:
            raise skopeo_error(reference, done)
        mark = f"{PULLED}{repository_key(reference.name)}@{done.stdout.decode().strip()}"
        await self._storage("set-image-data", "--file", os.devnull, reference.pull_name, mark)
        self.pulls += 1

    async def _import(self, demand: PolicyDemand, fetch: FetchImage) -> None:
        """Copy an image from the folder that `fetch` fills."""
        reference = demand.reference
        done = await self._with_room(reference, partial(self._copy_fetched, demand, fetch))
        if policy_refusal(done):
            raise demand.refusal(
                "it was loaded or built into the cluster, and the transport `dir` is not allowed; push it to a registry"
            )
        if is_disk_full(done):
            await self._remove_leftovers({reference.pull_name})
            raise skopeo_error(reference, done)
        if done.code != 0:  # not the remedies for registries
            raise Unavailable(
                f"image {reference.familiar} of the cluster cannot be unpacked "
                f"({done.reason}); if this persists, save or build it again, and load that"
            )
        await self._storage("set-image-data", "--file", os.devnull, reference.pull_name, FROM_CLUSTER)

    async def _copy_fetched(self, demand: PolicyDemand, fetch: FetchImage) -> ProcessResult:
        """Fetch what this host lacks of an image, and run skopeo, which reads no layer that the store has."""
        unpacked = unpacked_digests((await self._storage("layers", "--json")).stdout)
        try:
            self._downloads.mkdir(exist_ok=True, mode=0o700)
            folder = Path(mkdtemp(dir=self._downloads))
            try:
                await fetch(folder, unpacked)
                argv = self._command(folder, demand, folder, ())
                return await run(
                    argv,
                    timeout_s=limits.image_pull_stall_s,
                    advances=PullProgress(folder).advances,
                    expendable=True,
                )
            finally:
                await asyncio.to_thread(clean_up, folder)
        except (OSError, ProcessTimeout) as error:  # on a full disk, skopeo would have said the same
            return ProcessResult(1, b"", str(error).encode())

    async def _with_room(
        self, reference: Reference, copy: Callable[[], Awaitable[ProcessResult]]
    ) -> ProcessResult:
        done = await copy()
        if is_disk_full(done) and self.make_room is not None and await self.make_room():
            _log.info(
                "image %s: there was no space; pulling it again after removing unused images", reference
            )
            done = await copy()
        return done

    async def _copy(
        self, source: Reference, demand: PolicyDemand, auth: RegistryAuth | None, stall_s: float
    ) -> ProcessResult:
        """Run skopeo; the output is the manifest's digest. Raises `Unavailable` if it makes no progress for `stall_s`."""
        try:
            self._downloads.mkdir(exist_ok=True, mode=0o700)
            downloads = Path(mkdtemp(dir=self._downloads))
        except OSError as error:  # skopeo would have failed in the same way, on a full disk for example
            return ProcessResult(1, b"", str(error).encode())
        progress, digest_file, said = PullProgress(downloads), downloads / "digest", b""
        self._copying[demand.reference.pull_name] = source, progress
        try:
            with skopeo_options(source.registry, self._registries, auth, "src-") as (options, fds):
                try:
                    argv = self._command(
                        source, demand, downloads, [*options, "--digestfile", str(digest_file)]
                    )
                except OSError as error:
                    return ProcessResult(1, b"", str(error).encode())
                done = await run(
                    argv, timeout_s=stall_s, pass_fds=fds, advances=progress.advances, expendable=True
                )
                digest, said = b"" if done.code else digest_file.read_bytes(), done.stderr
                return ProcessResult(done.code, digest, without_debug(done.stderr))
        except ProcessTimeout as error:
            said = error.stderr
            if not progress.is_rate_limited:
                error.stderr = without_debug(error.stderr)
            raise timeout_error(source, error, stall_s) from error
        finally:
            if source == demand.reference and _ASKS_FOR_BLOB in said:
                self._counted.add(source.pull_name)
            del self._copying[demand.reference.pull_name]
            await asyncio.to_thread(clean_up, downloads)

    def _command(
        self, source: Reference | Path, demand: PolicyDemand, downloads: Path, options: Sequence[str]
    ) -> Sequence[str]:
        """Write the policy for one copy among its downloads, and return skopeo's command line. Raises OSError."""
        policy = downloads / "policy.json"
        policy.write_bytes(demand.policy(None if isinstance(source, Path) else source))
        checks = (
            "--policy",
            str(policy),
            *(("--registries.d", demand.registries_dir) if demand.registries_dir else ()),
        )
        return self._store.pull(
            skopeo(), source, demand.reference, checks=checks, downloads=str(downloads), options=options
        )

    async def _local(self, reference: Reference, image: StoredImage) -> LocalImage:
        config = await self._storage("get-image-data", image.id, image.config_name)
        system, architecture, settings = configuration(config.stdout)
        if (architecture and architecture != self._architecture) or system not in ("", "linux"):
            raise InvalidArgument(
                f"image {reference} is for {system}/{architecture}, but this node is linux/{self._architecture}; "
                "build it for that platform, or constrain the service to other nodes"
            )
        layers = await self._storage("layers", "--json")
        return LocalImage(image.id, lowerdirs(layers.stdout, image.layer, str(self._root)), settings)

    async def _storage(self, *arguments: str) -> ProcessResult:
        """Run a command on the store. Even a removal writes its index anew: on a full disk, the ballast makes room."""
        done = await self._answer(*arguments)
        if is_disk_full(done):
            await asyncio.to_thread(self._ballast.unlink, missing_ok=True)
            done = await self._answer(*arguments)
            await asyncio.to_thread(keep_ballast, self._ballast, limits.image_store_reserved_bytes)
        if is_disk_full(done):
            raise Unavailable(
                f"no space left to change the image store {self._root}; if a container keeps filling the "
                "disk, remove that first: `covey system df` shows what uses the space"
            )
        return self._checked(done)

    def _prepare(self) -> None:
        """Make the directories."""
        if find_policy(self._policy) is None:
            _log.warning("/etc/containers/policy.json is missing: signatures of images are not checked")
        try:
            for folder in (self._root, self._run):
                folder.mkdir(parents=True, exist_ok=True, mode=0o700)
            keep_ballast(self._ballast, limits.image_store_reserved_bytes)
        except OSError as error:
            raise Unavailable(f"the image store {self._root} cannot be created: {error}") from error

    async def _answer(self, *arguments: str) -> ProcessResult:
        program = require_program("containers-storage", "containers-storage")
        return await run(
            self._store.containers_storage(program, *arguments),
            timeout_s=limits.image_query_timeout_s,
            advances=partial(is_busy_with_store, time.monotonic()),  # a pull locks the store while it unpacks
        )

    def _checked(self, done: ProcessResult) -> ProcessResult:
        if done.code != 0:
            raise Unavailable(f"the image store {self._root} has failed: {done.reason}; check its disk")
        return done


def _index_digest(root: Path) -> bytes:
    """Return a digest of the files in which the store lists its images and layers. Empty if they cannot be read."""
    try:
        lists = [(root / f"overlay-{kind}" / f"{kind}.json").read_bytes() for kind in ("images", "layers")]
    except OSError:  # then the store's own program is asked, and reports what is wrong
        return b""
    return hashlib.sha256(b"".join(lists)).digest()


def _has_all_layers(image: LocalImage) -> bool:
    """Whether all layers still exist: somebody may have removed some by hand."""
    return all(os.path.isdir(layer) for layer in image.layers)
