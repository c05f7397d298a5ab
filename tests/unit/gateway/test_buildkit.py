"""The parts of BuildKit's protocol that real clients do not reach: bad input, odd orders, and foreign sessions."""

import asyncio
import os
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from covey import limits
from covey.builds.buildah_output import CACHED_LINE, DONE_LINE
from covey.client.host import Host, RemoteCaller
from covey.errors import AlreadyExists, CoveyError, InvalidArgument, Unavailable
from covey.io.cleanup import temporary_directory
from covey.model.nodes.node_config import NodeConfig
from gateway.builds.client_inputs import ignore_patterns, may_lack_target, mounted_ids
from gateway.builds.context import unpack_folder
from gateway.builds.job import EXPORT_LINE, UNNAMED_LABEL
from gateway.docker_api.local.buildkit.file_sync import folder_archive
from gateway.docker_api.local.buildkit.options import image_definition, read_recipe, recipe_warnings
from gateway.docker_api.local.buildkit.progress import BuildProgress
from gateway.docker_api.local.buildkit.sessions import BuildSessions
from gateway.v1.buildkit_pb2 import Empty, Order, Packet, Recipe

FOLDER, LINK, SETUID = 1 << 31, 1 << 27, 1 << 23
File = Packet.File


def recipe(options: dict[str, str], **others: Any) -> Recipe:
    return Recipe(frontend="dockerfile.v0", options=options, **others)


@pytest.mark.parametrize(
    ("options", "order", "says"),
    [
        ({"requestid": "frontend.lint"}, {}, "--check"),
        ({"attest:sbom": ""}, {}, "attestations"),
        ({"platform": "linux/amd64,linux/arm64"}, {}, "several platforms"),
        ({"context": "https://hush@example.com/a.git"}, {}, "a URL as the context"),
        ({"context:a": "/etc"}, {}, "context a"),
        ({"context:a": "input:a"}, {}, "context a"),
        ({"context:a=/etc,b": "local:a"}, {}, "without ="),
        ({"build-arg:A": "hush\0"}, {}, "NUL"),
        ({"force-network-mode": "container:a"}, {}, "cannot use the network"),
        ({"shm-size": "-1"}, {}, "not a number"),
        ({}, {"output_type": "local"}, "type=local"),
        ({}, {"outputs": [{"type": "moby"}, {"type": "tar"}]}, "type=tar"),
        ({}, {"outputs": [{"type": "moby", "options": {"name": "Web"}}]}, "Web"),
        ({}, {"policy": {"rules": [Empty()]}}, "policies"),
    ],
)
def test_what_cannot_be_honoured_is_refused(options: dict[str, str], order: Any, says: str) -> None:
    with pytest.raises(InvalidArgument, match=says) as raised:
        read_recipe(Order(**order), recipe(options))
    assert "hush" not in str(raised.value)


def test_only_a_kept_image_without_a_name_is_marked() -> None:
    orders = (Order(output_type="moby"), Order(output_type="moby", output_options={"name": "a"}), Order())
    labels = [read_recipe(each, recipe({})).flags["label"] for each in orders]
    assert labels == [(f"{UNNAMED_LABEL}=true",), (), ()]


def test_a_policy_that_may_be_the_built_in_one_is_not_refused() -> None:
    session = read_recipe(Order(policy_session="1"), recipe({})).session
    assert session is not None
    assert session.has_policy


def test_a_result_comes_back_as_a_context() -> None:
    asked = recipe({"context:base": "input:b"}, inputs={"b": image_definition("a" * 64)})
    session = read_recipe(Order(), asked).session
    assert session is not None
    assert (session.contexts, session.built_ids) == ({"base": f"docker-image://{'a' * 64}"}, ("a" * 64,))


def test_what_has_no_effect_gets_a_warning() -> None:
    assert not list(recipe_warnings(Order(), recipe({"vcs:revision": "1", "no-cache": ""})))
    asked = recipe({"no-cache": "one", "build-arg:SOURCE_DATE_EPOCH": "1", "future": "hush"})
    warnings = list(recipe_warnings(Order(cache={"exports": [{"type": "inline"}]}), asked))
    for name, warning in zip(
        ("--cache-to", "--no-cache-filter", "SOURCE_DATE", "future"), warnings, strict=True
    ):
        assert name in warning
        assert "hush" not in warning


def test_the_patterns_and_ids_that_a_client_is_asked_for() -> None:
    assert ignore_patterns("# a\n/b/./c/\r\n\n ! /d \n!\n") == ("b/c", "!d")
    steps = 'RUN --mount=type=secret,id=a --mount="type=secret,target=/b c" --mount=type=ssh --mount=target=/d true'
    assert mounted_ids(steps) == [("secret", "a"), ("secret", "b c"), ("ssh", "default")]


def receive(folder: Path, files: list[tuple[File, bytes]]) -> int:
    """Receive from a client that answers the last request first. Returns how many bytes were requested at once."""
    packets = [*(Packet(file=each) for each, _ in files), Packet()]
    requested, most = list[int](), 0

    async def write(packet: Packet) -> None:
        nonlocal most
        if packet.type == Packet.TYPE_END:
            packets.append(packet)
        else:
            requested.append(packet.index)
            most = max(most, sum(files[each][0].size for each in requested))

    async def read() -> Packet:
        if not packets:
            data = files[index := requested.pop()][1]
            pieces = [*(data[at : at + 32768] for at in range(0, len(data), 32768)), b""]
            packets.extend(Packet(type=Packet.TYPE_DATA, index=index, data=each) for each in pieces)
        return packets.pop(0)

    async def archive() -> list[bytes]:
        return [each async for each in folder_archive(read, write)]

    unpack_folder(asyncio.run(archive()), folder)
    return most


def test_files_arrive_in_any_order_with_little_held(tmp_path: Path) -> None:
    contents = {b"a/%d\xff" % at: os.urandom(at * 300_000) for at in range(12)}
    files = [(File(path=name, mode=0o750 | SETUID, size=len(data)), data) for name, data in contents.items()]
    twin = File(path=b"twin", mode=0o750, size=300_000, target=b"a/1\xff")
    alone = File(path=b"alone", mode=0o600, size=1, target=b"left-out", modified_ns=5)
    listed = [(File(path=b"a", mode=FOLDER | 0o755), b""), *files, (twin, b""), (alone, b"x")]
    assert receive(folder := tmp_path / "c", listed) <= 8 * 1024 * 1024
    assert {name: (folder / os.fsdecode(name)).read_bytes() for name in contents} == contents
    assert ((folder / "twin").stat().st_nlink, (folder / "twin").stat().st_mode) == (2, 0o104750)
    assert ((folder / "alone").read_text(), (folder / "alone").stat().st_mtime_ns) == ("x", 5)


@pytest.mark.parametrize(
    ("file", "data", "says"),
    [
        (File(path=b"../outside", size=1), b"x", "outside"),
        (File(path=b"secret", size=1), b"", "secret cannot be read"),
        (File(path=b"log", size=1), b"xx", "log cannot be read, or has changed"),
        (File(path=b"a", size=-1), b"", "listed a wrongly"),
    ],
)
def test_a_wrong_file_fails_the_build(tmp_path: Path, file: File, data: bytes, says: str) -> None:
    with pytest.raises(CoveyError, match=says):
        receive(tmp_path / "context", [(file, data)])
    assert not (tmp_path / "outside").exists()


def test_no_file_is_written_through_a_link(tmp_path: Path) -> None:
    link = File(path=b"link", mode=LINK | 0o777, target=os.fsencode(tmp_path))
    with pytest.raises(CoveyError, match="link"):
        receive(tmp_path / "context", [(link, b""), (File(path=b"link/outside", size=1), b"x")])
    assert os.listdir(tmp_path) == ["context"]


def test_links_that_clients_may_not_have_followed(tmp_path: Path) -> None:
    (tmp_path / "real/a").mkdir(parents=True)
    for link, target in {"link": "real", "real/inner": "a", "chain": "link/a", "loop": "loop"}.items():
        (tmp_path / link).symlink_to(target)
    doubtful = ["link/a", "l*/b", "r*/inner", "chain", "loop/a"]
    certain = ["real", "real/a", "real/*", "r*/a", "link", "real/inner", "absent/a"]
    assert [each for each in doubtful + certain if may_lack_target(tmp_path, each)] == doubtful


def test_a_workers_lines_become_steps() -> None:
    lines = ["[one] STEP 1/2: FROM base:1", "[one] STEP 2/2: RUN a", CACHED_LINE, "STEP 2/2: RUN b"]
    lines += ["[1/4] Resolving", "Warning: of the step", DONE_LINE, "Warning: of Covey", EXPORT_LINE]

    async def shown() -> Any:
        progress = BuildProgress()
        for each in lines:
            await progress.add_line(f"{each}\n")
        progress.end()
        progress.close()
        return [each async for each in progress.messages()]

    (all,) = asyncio.run(shown())
    ended = [(each.name, each.cached) for each in all.vertexes if each.HasField("completed")]
    assert ended == [
        ("[one 1/2] FROM base:1", False),
        ("[one 2/2] RUN a", True),
        ("[2/2] RUN b", False),
        ("[internal] prepare the build", False),
        ("exporting to image", False),
    ]
    assert [each.text for each in all.logs] == [b"[1/4] Resolving\n", b"Warning: of the step\n"]
    assert [each.text for each in all.warnings] == [b"of Covey"]


def test_a_session_belongs_to_its_caller(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "build_session_wait_s", 2.0)

    async def check(run: Path) -> None:
        def of(serial: str) -> Any:
            host = Host(run, caller=RemoteCaller(serial, "192.0.2.1"))
            return SimpleNamespace(host=host, config=NodeConfig(state_dir="", run_dir=str(run)))

        sessions = BuildSessions()
        waiting = asyncio.create_task(sessions.find(of("anna"), "id"))
        async with sessions.opened(of("anna"), "id"):
            assert await waiting is await sessions.find(of("anna"), "id")
            with pytest.raises(Unavailable, match="no session"):
                await sessions.find(of("bert"), "id")
            with pytest.raises(AlreadyExists):
                await sessions.opened(of("anna"), "id").__aenter__()
        assert not os.listdir(run / "builds")

    with temporary_directory() as run:
        asyncio.run(check(run))
