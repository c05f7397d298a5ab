"""Images come into the cluster as archives, and leave it again: by `covey`, and by the real `docker`."""

import gzip
import json
import os
import signal
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from covey import limits
from devcluster.paths import REGISTRY, address_of, private_registry_port
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.elsewhere import BIN, FAKE_SSH, Elsewhere
from tests.support.commands.outputs import log_in
from tests.support.docker_api.docker_command import docker, shown
from tests.support.faults.small_disk import mounted, small_disk
from tests.support.images import image_archives as made
from tests.support.images.image_archives import (
    SampleImage,
    new_docker,
    oci,
    old_docker,
    runnable,
    tar,
    written,
)
from tests.support.images.loaded_images import prune_untagged
from tests.support.images.registry import registry
from tests.support.waiting import TIMEOUT_S

pytestmark = [pytest.mark.root, pytest.mark.timeout(400)]
MB = 1_000_000


@pytest.fixture(autouse=True)
def _without_images(dev: DevCluster) -> Iterator[None]:
    prune_untagged(dev)
    yield
    dev.power_on()
    dev.sweep()
    if digests := set(kept(dev).values()):
        dev.covey("image", "rm", "--force", *digests)


def kept(dev: DevCluster) -> dict[str, str]:
    """The digests of the cluster's images by name; a nameless one has its digest for a name."""
    listed = [
        each for image in json.loads(dev.covey("image", "ls", "--format", "json")) for each in image["kept"]
    ]
    return {name: each["digest"] for each in listed for name in each["names"] or [each["digest"]]}


def command(dev: DevCluster, *arguments: str) -> list[str]:
    return [str(BIN / "covey"), "-H", f"unix://{dev.paths.socket('m1')}", *arguments]


def piped(dev: DevCluster, *arguments: str, given: bytes = b"") -> "subprocess.CompletedProcess[bytes]":
    return subprocess.run(
        command(dev, *arguments), input=given, capture_output=True, timeout=2 * TIMEOUT_S, check=False
    )


def prints(dev: DevCluster, service: str, version: str) -> None:
    dev.until(f"{version} in the log", lambda: version in dev.covey("service", "logs", "--raw", service))


def test_an_archive_is_loaded_run_and_saved(dev: DevCluster, tmp_path: Path) -> None:
    image, api = runnable("first version", "shop:1"), dev.paths.docker_socket("m1")
    assert dev.covey("image", "load", "-i", written(tmp_path, old_docker(image))) == "Loaded image: shop:1\n"
    dev.create("shop", "--constraint", "node.hostname==w2", "shop:1")
    prints(dev, "shop", "first version")
    assert shown(api, "tag", "shop:1", "shop:2") == []
    assert shown(api, "save", "-o", str(tmp_path / "saved.tar"), "shop:2") == []
    assert dev.covey("image", "rm", "shop:2") == "Untagged: shop:2\n"
    assert shown(api, "load", "-i", str(tmp_path / "saved.tar")) == ["Loaded image: shop:2"]
    assert len(set(kept(dev).values())) == 1
    rows = dev.covey("image", "ls", "--format", "{{.Tag}} {{.ID}} {{.From}}", "shop").splitlines()
    assert rows == [f"{tag} {image.id[7:19]} cluster" for tag in "12"]


@pytest.mark.campaign
def test_every_form_of_archive_is_loaded_and_only_what_is_missing_travels(
    dev: DevCluster, tmp_path: Path
) -> None:
    base = made.noise(5 * MB, 1)
    web, other = runnable("one", "web:1", "web:latest", more=[base]), runnable("two", more=[base])
    done = piped(dev, "load", given=gzip.compress(tar(old_docker(web, other)), 1))
    assert done.stdout.decode().splitlines() == [
        "Loaded image: web:1",
        "Loaded image: web:latest",
        f"Loaded image ID: {other.id}",
    ], done.stderr
    assert f"covey image tag {other.id[7:19]} NAME" in done.stderr.decode()
    dev.covey("tag", other.id[7:19], "other")
    digests = kept(dev)
    assert b"Sent 0B of" in piped(dev, "image", "load", given=tar(new_docker(web))).stderr
    assert kept(dev) == digests
    changed = runnable("three", "web:1", more=[base, made.noise(MB, 2)])
    assert b"Sent 1.0" in piped(dev, "image", "load", given=tar(new_docker(changed))).stderr
    assert (kept(dev)["web:1"] != digests["web:1"], kept(dev)["web:latest"]) == (True, digests["web:1"])

    native = runnable("of several")
    foreign = replace(native, architecture="s390x")
    archive = written(tmp_path, made.several_platforms("multi:1", [foreign, native]))
    assert "not for linux/riscv64" in dev.refused(
        "image", "load", "-i", archive, "--platform", "linux/riscv64"
    )
    assert dev.covey("image", "load", "-i", archive, "-t", "mine") == "Loaded image: mine:latest\n"
    assert dev.covey("image", "inspect", "--format", "{{.Id}} {{.Os}}", "mine") == f"{native.id} linux\n"
    (details,) = json.loads(dev.covey("inspect", "mine"))
    assert (details["from"], details["config"]["Env"]) == ("cluster", ["PATH=/bin"])
    assert len(details["kept"][0]["holders"]) >= 2

    dev.covey("image", "load", "-i", written(tmp_path, oci(runnable("packed", "packed:1"))))
    for name, version in (("mine", "of several"), ("packed:1", "packed")):
        dev.create(version.split()[0], name)
        prints(dev, version.split()[0], version)
    assert dev.covey("image", "rm", "mine") == "Untagged: mine:latest\n"
    assert "is kept for the revisions of" in dev.refused("image", "rm", native.id)
    dev.covey("image", "prune", "--all", "--force")
    assert "other:latest" in kept(dev)
    dev.sweep()
    dev.until_none("remains of tasks", dev.remains)
    assert "Deleted: sha256:" in dev.covey("rmi", "packed:1")
    assert dev.rows("image", "ls", "packed") == []
    assert dev.covey("image", "ls", "--format", "{{.Tag}} {{.From}}", "mine") == "<none> cluster\n", (
        "only unpacked now"
    )
    dev.covey("pull", "--node", "w1", f"{dev.web}:1")
    assert dev.covey("image", "ls", "--format", "{{.From}}", f"{dev.web}:1") == "registry\n"
    assert dev.rows("system", "df", "--node", "m1")[0]["image_bytes"] > 6 * MB  # type: ignore[operator]


@pytest.mark.campaign
@pytest.mark.parametrize("form", [old_docker, oci])
def test_a_saved_image_is_read_by_skopeo_in_both_formats(
    dev: DevCluster, tmp_path: Path, form: Callable[..., made.Files]
) -> None:
    image, saved = runnable("saved", "saved:1"), tmp_path / "saved.tar"
    dev.covey("load", "-i", written(tmp_path, form(image)))
    dev.covey("save", "-o", str(saved), "saved")
    assert piped(dev, "save", "saved:1").stdout == saved.read_bytes()
    for transport in ("docker-archive", "oci-archive"):
        copy = tmp_path / f"{transport}.tar"
        subprocess.run(
            ["skopeo", "copy", "-q", f"{transport}:{saved}", f"{transport}:{copy}:copy:1"], check=True
        )
        assert dev.covey("load", "-i", str(copy)) == "Loaded image: copy:1\n"
        layers = dev.covey("image", "inspect", "-f", "{{json .RootFS.Layers}}", "copy:1")
        assert json.loads(layers) == [made.digest(each) for each in image.layers]
    assert "No such image: nope" in dev.refused("save", "-o", str(saved), "saved:1", "nope")
    assert piped(dev, "save", "saved:1").stdout == saved.read_bytes(), "a failure leaves the file as it was"


@pytest.mark.campaign
def test_images_are_pushed_with_the_clusters_login(dev: DevCluster, tmp_path: Path) -> None:
    place = {"host": address_of(REGISTRY), "inside": dev.paths.netns(REGISTRY)}
    dev.covey("load", "-i", written(tmp_path, old_docker(runnable("pushed", "app:1"))))
    with registry(tmp_path, password=True, port=private_registry_port, **place) as private:  # type: ignore[arg-type]
        name, api = f"{private.address}/team/app", dev.paths.docker_socket("m1")
        assert f"use `covey login {private.address}`" in dev.refused("push", "app:1", f"{name}:1")
        shown(api, "tag", "app:1", f"{name}:2")
        assert "denied the push" in docker(api, "push", f"{name}:2").stderr
        assert log_in(dev, private.address, "secret").returncode == 0
        try:
            digest = dev.covey("push", "app:1", f"{name}:1").split()[-1]
            assert f"2: digest: {digest}" in shown(api, "push", f"{name}:2")
            assert f"2: digest: {digest}" in shown(api, "push", "--all-tags", name)
            dev.create("app", f"{name}@{digest}")
            prints(dev, "app", "pushed")
        finally:
            dev.covey("logout", private.address)
    assert "does not answer" in dev.refused("push", f"{name}:2")


@pytest.mark.campaign
def test_docker_manages_the_clusters_images(dev: DevCluster, tmp_path: Path) -> None:
    api, image, nameless = (
        dev.paths.docker_socket("m1"),
        runnable("by docker", "dock:1"),
        runnable("nameless"),
    )
    archive = written(tmp_path, new_docker(image, nameless))
    assert "Ask a manager" in docker(dev.paths.docker_socket("w1"), "load", "-i", archive).stderr
    assert shown(api, "load", "-i", archive) == [f"Loaded image ID: {nameless.id}", "Loaded image: dock:1"]
    assert shown(api, "images", "--format", "{{.Tag}} {{.ID}}", "dock") == [f"1 {image.id[7:19]}"]
    assert nameless.id in shown(api, "images", "-q", "--no-trunc", "--filter", "dangling=true")
    assert shown(api, "image", "inspect", "-f", "{{.Config.Env}} {{.RepoTags}}", "dock:1") == [
        "[PATH=/bin] [dock:1]"
    ]
    assert len(shown(api, "history", "-q", "dock:1")) == 2
    shown(api, "service", "create", "-d", "--name", "dock", "dock:1")
    prints(dev, "dock", "by docker")
    shown(api, "tag", "dock:1", "dock:2")
    assert docker(api, "rmi", image.id).returncode == 1, "it has two names"
    assert shown(api, "rmi", "dock:2") == ["Untagged: dock:2"]
    assert shown(api, "rmi", nameless.id[7:19]) == [f"Deleted: {nameless.id}"]
    for refused in (
        ("tag", "nope", "x"),
        ("save", "-o", str(tmp_path / "x"), "nope"),
        ("image", "inspect", "nope"),
    ):
        assert "No such image: nope" in docker(api, *refused).stderr
    (tmp_path / "cut.tar").write_bytes(Path(archive).read_bytes()[:MB])
    cut = docker(api, "load", "-i", str(tmp_path / "cut.tar"))
    assert (cut.returncode, "ends in the middle" in cut.stderr) == (1, True)
    shown(api, "image", "prune", "-af")
    assert list(kept(dev)) == ["dock:1"]


@pytest.mark.campaign
def test_images_come_from_another_machine_and_not_from_viewers(dev: DevCluster, tmp_path: Path) -> None:
    elsewhere = Elsewhere(dev, tmp_path)
    for name, role in (("lena", "operator"), ("vito", "viewer")):
        dev.covey("cluster", "client-certificate", "--directory", str(tmp_path / name), "--role", role, name)
    script = FAKE_SSH.replace("SOCKET", str(dev.paths.socket("m1"))).replace("COVEY ", f"{BIN}/covey ")
    (tmp_path / "ssh").write_text(script)
    (tmp_path / "ssh").chmod(0o755)
    saved, tcp = str(tmp_path / "saved.tar"), elsewhere.covey_host
    for seed, host in enumerate(("ssh://m1", tcp)):
        elsewhere.covey_host = host
        archive = written(tmp_path, oci(runnable(host, "far:1", more=[made.noise(5 * MB, 10 + seed)])))
        for words in (
            ("load", "-i", archive),
            ("save", "-o", saved, "far:1"),
            ("load", "-i", saved, "-t", "far:2"),
        ):
            done = elsewhere.run("covey", *words, certificate="lena")
            assert done.returncode == 0, done.stderr
        assert kept(dev)["far:1"] == kept(dev)["far:2"]
    for reading in (("image", "ls"), ("image", "inspect", "far:1")):
        assert "cluster" in elsewhere.run("covey", *reading, certificate="vito").stdout
    push = ("push", "far:1", f"{dev.paths.registry}/far:1")
    for change in (
        ("load", "-i", saved),
        ("save", "-o", saved, "far:1"),
        ("tag", "far:1", "x"),
        ("rmi", "far:1"),
        push,
    ):
        assert "viewer" in elsewhere.run("covey", *change, certificate="vito").stderr, change


@pytest.mark.campaign
def test_bad_input_changes_no_name(dev: DevCluster, tmp_path: Path) -> None:
    dev.covey("load", "-i", written(tmp_path, old_docker(runnable("good", "bad:1"))))
    before, layer = kept(dev), made.noise(MB, 3)
    sound, second = runnable("next", "bad:1"), runnable("other", "bad:2", more=[layer])
    damaged = {
        n: layer[:5000] + b"?" * 9 + layer[5009:] if d == layer else d
        for n, d in old_docker(sound, second).items()
    }
    for archive, said in (
        (tar(damaged), "so they are damaged; save or build the image again"),
        (tar(old_docker(sound))[:MB], "ends in the middle"),
        (tar(old_docker(sound, replace(second, architecture="s390x"))), "s390x"),
        (layer, "docker export"),
        (b"", "empty"),
    ):
        done = piped(dev, "load", given=archive)
        assert (done.returncode, done.stdout, said in done.stderr.decode()) == (1, b"", True), done.stderr
        assert kept(dev) == before
    assert "2 images" in dev.refused("load", "-i", written(tmp_path, oci(sound, second)), "-t", "x")
    assert "No such file" in dev.refused("load", "-i", str(tmp_path / "nothing"))
    assert partial_files(dev) == []


@pytest.mark.campaign
def test_a_load_leaves_room_on_full_disks(dev: DevCluster, tmp_path: Path) -> None:
    archive = written(tmp_path, old_docker(SampleImage([made.noise(20 * MB, 4)], ["large:1"])))
    size = str(limits.blob_disk_free_bytes + 10 * MB)

    with small_disk(dev, "w1", size), small_disk(dev, "w2", size), small_disk(dev, "m1", size):
        assert "not enough space for 20.0 MB" in dev.refused("load", "-i", archive)
        assert (kept(dev), partial_files(dev)) == ({}, [])
        dev.covey("network", "create", "the-log-has-room")
    dev.power_on()
    with mounted(tmp_path / "spool", "1m") as folder:
        environment = os.environ | {"TMPDIR": str(folder)}
        given = Path(archive).read_bytes()
        done = subprocess.run(
            command(dev, "load"), input=given, capture_output=True, env=environment, check=False
        )
    assert (done.returncode, b"not enough space for a copy of the archive" in done.stderr) == (1, True)


def partial_files(dev: DevCluster, *nodes: str) -> list[Path]:
    return [
        path for node in nodes or dev.config.nodes for path in dev.paths.state(node).glob("blobs/partial/*")
    ]


@pytest.mark.campaign
@pytest.mark.parametrize("victim", ["caller", "manager", "agent"])
def test_an_upload_that_is_killed_leaves_nothing_half_done(
    dev: DevCluster, tmp_path: Path, victim: str
) -> None:
    dev.covey("load", "-i", written(tmp_path, old_docker(runnable("old", "kill:1"))))
    before, layer = kept(dev), made.noise(100 * MB, int.from_bytes(victim.encode()))
    archive = written(tmp_path, old_docker(runnable("new", "kill:1", more=[layer])))

    def receiving() -> list[str]:
        return [
            node
            for node in dev.config.nodes
            if any(os.path.getsize(p) > 50 * MB for p in partial_files(dev, node))
        ]

    with subprocess.Popen(
        command(dev, "load", "-i", archive), stdout=subprocess.PIPE, stderr=subprocess.PIPE
    ) as load:
        try:
            (node,) = dev.until("the upload", receiving)
            load.send_signal(signal.SIGSTOP)
            assert receiving() == [node], "it is in the middle"
            if victim == "caller":
                load.kill()
            else:
                dev.kill("m1" if victim == "manager" else node, victim)
            load.send_signal(signal.SIGCONT)
            _, said = load.communicate(timeout=2 * TIMEOUT_S)
        finally:
            load.kill()
    dev.power_on()
    dev.until_none("partial files", lambda: partial_files(dev))
    assert b"Traceback" not in said
    if victim == "agent":
        assert (load.returncode, f"{node} could not store the image" in said.decode()) == (0, True), said
    assert (kept(dev) == before) is (load.returncode != 0), said
    dev.covey("load", "-i", archive, timeout_s=120)
    dev.create("kill", "kill:1")
    prints(dev, "kill", "new")
