"""Pulls from registries that stall, are slow, or have what skopeo cannot unpack."""

import asyncio
import fcntl
import gzip
import hashlib
import io
import json
import os
import tarfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from random import Random
from threading import Event, Thread

import pytest

from agent.images.store.pull_progress import PullProgress
from agent.images.store.skopeo_images import SkopeoImages
from covey import limits
from covey.errors import InvalidArgument, Unavailable
from covey.io.trees import tree_size
from covey.model.images.registries import RegistrySettings
from tests.support.waiting import wait_until_async

pytestmark = pytest.mark.root
DOCKER = "application/vnd.docker"


def digest(data: bytes) -> str:
    return f"sha256:{hashlib.sha256(data).hexdigest()}"


def files_of_an_image(compression: str) -> dict[str, bytes]:
    """Return a manifest, its configuration and a layer, by the last part of their paths at a registry."""
    archive, file = io.BytesIO(), tarfile.TarInfo("data")
    file.size = 1 << 20
    with tarfile.open(fileobj=archive, mode="w") as tar:
        tar.addfile(file, io.BytesIO(Random(1).randbytes(file.size)))
    layer = gzip.compress(archive.getvalue(), 1)
    rootfs = {"type": "layers", "diff_ids": [digest(archive.getvalue())]}
    config = json.dumps({"os": "linux", "rootfs": rootfs}).encode()

    def entry(kind: str, data: bytes) -> dict[str, object]:
        return {"mediaType": f"{DOCKER}.{kind}", "size": len(data), "digest": digest(data)}

    manifest = {
        "schemaVersion": 2,
        "mediaType": f"{DOCKER}.distribution.manifest.v2+json",
        "config": entry("container.image.v1+json", config),
        "layers": [entry(f"image.rootfs.diff.tar.{compression}", layer)],
    }
    return {"": b"{}", "1": json.dumps(manifest).encode(), digest(config): config, digest(layer): layer}


@contextmanager
def serving(
    *,
    stalls: bool = False,
    compression: str = "gzip",
    limited: Event | None = None,
    fails: Callable[[str], bool] = lambda _path: False,
) -> Iterator[str]:
    """Run a registry with one image, `web:1`; yield its address. If it `stalls`, it sends half of the layer."""
    files, over = files_of_an_image(compression), Event()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if limited and limited.is_set() and "/manifests/" in self.path:
                self.send_response(429)
                self.send_header("Retry-After", "1")
                self.end_headers()
                return
            if fails(self.path):
                self.send_error(502)
                return
            data = files[self.path.rpartition("/")[2]]
            self.send_response(200)
            self.send_header("Content-Type", f"{DOCKER}.distribution.manifest.v2+json")
            self.send_header("Content-Length", str(len(data)))
            self.end_headers()
            if stalls and len(data) > 1 << 20:
                self.wfile.write(data[: 1 << 19])
                over.wait()
            else:
                self.wfile.write(data)

        def log_message(self, format: str, *arguments: object) -> None:
            """Write nothing."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = Thread(target=server.serve_forever, args=(0.01,), daemon=True)
        thread.start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            over.set()
            server.shutdown()
            thread.join()


def downloads(folder: Path) -> list[Path]:
    return list((folder / "images" / "pulls").glob("*"))


def test_a_mirror_that_stalls_is_left_for_the_registry(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "image_mirror_stall_s", 0.3)
    with serving() as origin, serving(stalls=True) as mirror:
        store = SkopeoImages(
            tmp_path / "images", tmp_path / "run", RegistrySettings(mirrors=((origin, mirror),))
        )
        assert asyncio.run(store.ensure(f"{origin}/web:1")).layers
        assert downloads(tmp_path) == []
        monkeypatch.setattr(limits, "image_pull_stall_s", 0.3)
        other = SkopeoImages(tmp_path / "other", tmp_path / "other-run")
        with pytest.raises(Unavailable, match="the registry does not answer"):
            asyncio.run(other.ensure(f"{mirror}/web:1"))


def test_downloads_are_on_the_disk_of_the_images_and_none_stays(tmp_path: Path) -> None:
    store = SkopeoImages(tmp_path / "images", tmp_path / "run")

    async def cancelled(address: str) -> None:
        pull = asyncio.create_task(store.ensure(f"{address}/web:1"))
        await wait_until_async("half a layer", lambda: any(tree_size(each) for each in downloads(tmp_path)))
        await store.close()
        await asyncio.wait([pull])

    with serving(stalls=True) as address:
        asyncio.run(cancelled(address))
    assert downloads(tmp_path) == []
    (tmp_path / "images/pulls/of-a-killed-agent/storage").mkdir(parents=True)
    asyncio.run(SkopeoImages(tmp_path / "images", tmp_path / "run").open())
    assert downloads(tmp_path) == []


def test_a_pull_advances_while_it_downloads_or_has_the_stores_lock(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    progress, pid = PullProgress(tmp_path), 1 << 23  # above all pids
    with (tmp_path / "layer").open("wb", buffering=0) as layer:
        layer.write(b"more")
        assert [progress.advances(pid), progress.advances(pid)] == [True, False]
        fcntl.lockf(layer, fcntl.LOCK_EX)
        assert progress.advances(os.getpid())
        monkeypatch.setattr(limits, "image_unpack_timeout_s", 0)
        assert not progress.advances(os.getpid())


def test_a_pull_names_a_rate_limit_while_it_waits_and_then_continues(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("covey.io.process._LOOKS_PER_TIMEOUT", 3000)
    monkeypatch.setattr(limits, "image_pulls_at_once", 1)
    store, limited = SkopeoImages(tmp_path / "images", tmp_path / "run"), Event()
    limited.set()

    async def main(*images: str) -> None:
        pulls = asyncio.gather(*map(store.pull, images))
        await wait_until_async(
            "the reason", lambda: all("rate limit" in store.delay(each) for each in images)
        )
        assert sum("other pulls" in store.delay(each) for each in images) == 1
        limited.clear()
        assert all(each.layers for each in await pulls)
        assert not any(map(store.delay, images))

    with serving(limited=limited) as address:
        asyncio.run(main(f"{address}/web:1", f"{address}/other:1"))


@pytest.mark.parametrize(("broken", "manifests"), [("/blobs/", 3), ("/manifests/", 6)])
def test_only_failures_that_the_registry_counts_pause_the_pulls_of_tasks(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, broken: str, manifests: int
) -> None:
    monkeypatch.setattr(limits, "image_pull_pause_ms_min", 600_000)
    store, asked, repaired = SkopeoImages(tmp_path / "images", tmp_path / "run"), list[str](), Event()

    def fails(path: str) -> bool:
        asked.append(path)
        return broken in path and not repaired.is_set()

    async def main(image: str) -> None:
        for _ in range(5):
            with pytest.raises(Unavailable):
                await store.ensure(image)
        with pytest.raises(Unavailable, match="502") as last:
            await store.ensure(image)
        assert sum("/manifests/" in each for each in asked) == manifests
        assert (f"covey image pull {image}" in str(last.value)) == (broken == "/blobs/")
        repaired.set()
        assert await store.pull(image) == await store.ensure(image)

    with serving(fails=fails) as address:
        asyncio.run(main(f"{address}/web:1"))


def test_zstd_in_dockers_format_is_not_tried_again(tmp_path: Path) -> None:
    store = SkopeoImages(tmp_path / "images", tmp_path / "run")
    with serving(compression="zstd") as address, pytest.raises(InvalidArgument, match="oci-mediatypes=true"):
        asyncio.run(store.ensure(f"{address}/web:1"))


def test_a_query_waits_while_another_pull_has_locked_the_store(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    store = SkopeoImages(tmp_path / "images", tmp_path / "run")

    async def steps(address: str) -> None:
        await store.ensure(f"{address}/web:1")
        monkeypatch.setattr(limits, "image_query_timeout_s", 2)
        with (tmp_path / "images/overlay-layers/layers.lock").open("r+b") as lock:
            fcntl.lockf(lock, fcntl.LOCK_EX)  # as skopeo does while it unpacks
            query = asyncio.create_task(store.list())
            await asyncio.wait([query], timeout=3)
            assert not query.done()
        assert (await query).images

    with serving() as address:
        asyncio.run(steps(address))
