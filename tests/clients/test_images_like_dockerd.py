"""Images and build steps behave as in Docker: the same commands go to dockerd and to Covey.

Each host has a registry of its own, at the same address on its loopback. `COVEY_E2E_SEED` repeats the random sequences.
"""

import json
import shlex
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from random import Random
from typing import Any

import pytest

from devcluster.images.oci_layout import Image, busybox_layer, directory, text
from tests.support.docker_api.compared_hosts import SEQUENCES, Host, hosts
from tests.support.docker_api.docker_command import environment_for
from tests.support.docker_api.unix_http import ask, get
from tests.support.images.registry import registry
from tests.support.runs.campaign import SEED

__all__ = ["hosts"]
pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

PORT = 5055
R = f"127.0.0.1:{PORT}"
BASE = f"{R}/base:1"
SETTINGS = "Env Cmd Entrypoint User WorkingDir ExposedPorts Volumes Labels Healthcheck StopSignal OnBuild"


@dataclass
class Engine:
    """One of the two. Its commands run in `folder`, which also has its registry's files."""

    socket: Path
    folder: Path
    others: set[str] = field(default_factory=set[str])  # the images of other tests

    def attempt(self, line: str) -> subprocess.CompletedProcess[str]:
        done = subprocess.run(
            ["bash", "-eo", "pipefail", "-c", line],
            env=environment_for(self.socket) | {"DOCKER_BUILDKIT": "0"},
            cwd=self.folder, capture_output=True, text=True, timeout=300, check=False,
        )  # fmt: skip
        if done.returncode:
            print(f"  {self.folder.name}: {done.stdout[-500:]}{done.stderr}")
        return done

    def run(self, line: str) -> str:
        done = self.attempt(line)
        assert done.returncode == 0, line
        return done.stdout

    def images(self) -> list[dict[str, Any]]:
        return [each for each in get(self.socket, "/images/json") if each["Id"] not in self.others]

    def described(self, name: str) -> dict[str, object]:
        image = get(self.socket, f"/images/{name}/json")
        settings = {key: image["Config"].get(key) or None for key in SETTINGS.split()}
        return settings | {key: image[key] for key in ("Author", "Comment", "Os", "Architecture")}

    def names(self) -> dict[str, object]:
        """The labels of each name. It checks that the registry has each digest, and for that image."""
        for image in (images := self.images()):
            for repository, _, digest in (each.partition("@sha256:") for each in image["RepoDigests"] or ()):
                stored = next(self.folder.glob("registry/**/v2"))
                revisions = (
                    stored / "repositories" / repository.removeprefix(f"{R}/") / "_manifests/revisions/sha256"
                )
                assert (revisions / digest).exists(), image
                manifest = json.loads((stored / "blobs/sha256" / digest[:2] / digest / "data").read_text())
                assert manifest["config"]["digest"] == image["Id"]
        named = {name: each["Labels"] or {} for each in images for name in each["RepoTags"] or ()}
        # Covey gives such a name to an image whose last one a pull has taken.
        return {name: labels for name, labels in named.items() if not name.startswith("replaced/")}

    def clear(self) -> None:
        self.run("docker ps -aq | xargs -r docker rm -fv")
        for name in (name for each in self.images() for name in each["RepoTags"] or ()):
            ask(self.socket, f"/images/{name}?force=1", "DELETE")
        for each in self.images():
            ask(self.socket, f"/images/{each['Id']}?force=1", "DELETE")


@pytest.fixture
def engines(hosts: list[Host], tmp_path: Path) -> Iterator[list[Engine]]:
    files = (directory("old"), text("old/a", "a"), directory("again"), text("again/b", "b"), text("gone", ""))
    base = Image((busybox_layer(), files), {"Env": ["PATH=/bin"], "Cmd": ["sh"], "Labels": {"n": "base"}})
    with ExitStack() as stack:
        made = list[Engine]()
        for (paths, socket), name in zip(hosts, ("dockerd", "covey"), strict=True):
            own = registry(tmp_path / name / "registry", port=PORT, inside=paths.netns("m1"))
            stack.enter_context(own).push(base, "base:1")
            made.append(engine := Engine(socket, tmp_path / name))
            engine.others = {each["Id"] for each in engine.images()}
            stack.callback(engine.clear)
            engine.run(f"docker pull {BASE}; echo x >x; tar cf files.tar x")
        yield made


def same(engines: list[Engine], look: Callable[[Engine], object]) -> None:
    of_docker, of_covey = map(look, engines)
    assert of_covey == of_docker


def compare(engines: list[Engine], *lines: str) -> None:
    """Each line succeeds on both or on neither, and leaves the same names. Output counts if it ends with `sort`."""
    for line in lines:
        print(line)
        of_docker, of_covey = (each.attempt(line) for each in engines)
        assert bool(of_covey.returncode) == bool(of_docker.returncode)
        assert of_covey.stdout == of_docker.stdout or not line.endswith("sort")
        same(engines, Engine.names)


def build(name: str, steps: str, options: str = "") -> str:
    return f"printf '%s\\n' 'FROM {BASE}' {shlex.quote(steps)} | docker build {options} -t {name} -"


def listing(pattern: str) -> str:
    return f"docker images --format '{{{{.Repository}}}}:{{{{.Tag}}}}' '{pattern}' | sed '/<none>/d' | sort"


def push(name: str) -> str:
    """Push, and look for the printed digest in `RepoDigests`."""
    digest = f"$(docker push {name} | grep -o 'sha256:[0-9a-f]*')"
    return f"D={digest}; docker inspect -f '{{{{.RepoDigests}}}}' {name} | grep $D"


@pytest.mark.parametrize("number", range(SEQUENCES))
@pytest.mark.nightly
def test_random_commands(engines: list[Engine], number: int) -> None:
    print(f"COVEY_E2E_SEED={SEED}")
    rng = Random(f"{SEED}/{number}")
    names = [f"{R}/s{number}{each}" for each in (":1", ":2", "/live:1", "b:1")]
    compare(engines, f"docker tag {BASE} {names[0]}; docker import files.tar {names[1]}")
    for step in range(30):
        new, old = (
            rng.choice(names),
            rng.choice([*sorted(set(engines[0].names()) - {BASE}), rng.choice(names)]),
        )
        commands = {
            f"docker tag {BASE} {new}": 1,
            f"docker tag {old} {new}": 4,
            f"docker push {old}": 3,
            f"docker push {old}; docker rmi {old}; docker pull {old}": 3,
            f"docker pull {new}": 3,
            f"docker rmi {old}; docker rmi {old} 2>&1 || true": 3,  # the first may uncover a pulled image
            f"docker save -o saved.tar {old}": 2,
            "docker load -i saved.tar": 2,
            f"docker import -c 'LABEL n={number}.{step}' files.tar {new}": 2,
            build(new, f"LABEL n={number}.{step}"): 1,
            "docker image prune -f": 1,
            listing(f"{R}/{rng.choice(('s*', '*/*', '*:1', 's?', 's*[^b]'))}"): 1,
        }
        compare(engines, *rng.choices(list(commands), list(commands.values())))


def test_a_pulled_image_is_promoted_and_saved(engines: list[Engine]) -> None:
    for each in engines:
        each.run(f"docker push {BASE}; docker save -o saved.tar {BASE}; docker tag {BASE} {R}/app:1")
        each.run(f"{push(f'{R}/app:1')}; docker run --rm {R}/app@$D true; docker pull {R}/app:1 | grep $D")
    compare(
        engines,
        f"docker rmi $(docker images -q {BASE})",
        f"docker rmi {R}/app:1",
        f"docker tag {BASE} {R}/app/live; docker tag {BASE} {R}/apple",
        listing(f"{R}/app*"),
        f"docker rmi -f $(docker images -q {BASE})",
        "docker load -i ../covey/saved.tar | sort",
        f"docker run --rm {BASE} cat /old/a | sort",
    )


def test_an_image_outlasts_its_name_and_a_container_keeps_that(engines: list[Engine]) -> None:
    name = f"{R}/kept"
    compare(
        engines,
        f"{build(name, 'LABEL n=1', '-q')} >first; {build(name, 'LABEL n=2')}",
        f"docker tag $(cat first) {name}:old",
        f"docker tag {name} {name}:old; docker image prune -f",
        "docker inspect $(cat first)",
        f"docker run --name stopped {name} true; docker inspect -f '{{{{.RepoDigests}}}}' {name} | sort",
        f"docker rmi {name}:old",
        f"docker rmi {name}",
        f"docker rm stopped; docker rmi {name}",
    )


CHANGES = (
    (),
    ("CMD echo hi", "ENV B=2 C='3 4'", "ENV A new", "EXPOSE 81 53/udp 90-91", "LABEL x=$B", "USER nobody"),
    ('ENTRYPOINT ["echo"]', "WORKDIR sub", 'VOLUME ["/v"]', "ONBUILD RUN true", "STOPSIGNAL SIGINT"),
    ("HEALTHCHECK --interval=5s --retries=2 CMD true", "ENTRYPOINT []"),
)


def test_commit_and_import(engines: list[Engine]) -> None:
    work = (
        "rm -r /old /again /gone; mkdir /again /new; cd /new; echo 1 >a; ln a b; ln -s a c; mkfifo d; chown 7:8 a; "
        "chmod 4711 a; touch /data/in-volume /again/c"
    )
    look = "find /old /again /gone /new /data -exec stat -c '%N %A %u %g' {} +; stat -c %h /new/b; cat /new/c"
    for each in engines:
        each.run(f"docker run -d --name box -e A=1 -l y=z -w /tmp -v /data --expose 80 {BASE} sleep 900")
        each.run(f"docker exec box sh -c '{work}'; docker commit box {R}/first; docker exec box true")
        each.run(f"docker kill box; docker export box | gzip | docker import - {R}/flat")
        each.run(f"docker create --name second {R}/first; docker commit second {R}/second")
    compare(
        engines, *(f'docker run --rm {R}/{name} /bin/sh -c "{look}" | sort' for name in ("second", "flat"))
    )
    for changes in CHANGES:
        options = shlex.join(f"--change={each}" for each in changes)
        for line in (f"docker commit -a me -m why {options} box", f"docker import {options} files.tar"):
            compare(engines, f"{line} {R}/made")
            same(engines, lambda each: each.described(f"{R}/made"))
    compare(
        engines,
        *(
            f"docker commit -c '{each}' box {R}/bad"
            for each in ("RUN true", "EXPOSE x", "ENV A", "STOPSIGNAL X")
        ),
        f"docker commit nosuch {R}/bad",
        f"seq 1000 | docker import - {R}/bad",
        f"head -c 513 files.tar | docker import - {R}/bad",
        f"tar c -T /dev/null | docker import - {R}/empty",
    )


PROBES = (
    "grep -E '^(Cap(Prm|Eff|Bnd)|NoNewPrivs|Seccomp):' /proc/self/status",
    "id; umask; pwd; echo $HOME $$",
    "mknod /tmp/null c 1 3",
    "mknod /dev/unassigned c 240 0; cat /dev/unassigned",
    "mkfifo /tmp/fifo; chown 70000:70000 /tmp/fifo; chmod 6755 /tmp/fifo",
    "ping -c1 127.0.0.1 >/dev/null",
    "ping -c1 localhost >/dev/null",
    "grep -qw $(hostname) /etc/hosts || test $(hostname) = m1",  # the hosts of tests lack their own names
    "chroot / true",
    "su -s /bin/sh nobody -c id",
    "mount -t tmpfs none /tmp",
    "echo >>/etc/hosts",
    "echo >>/etc/resolv.conf",
    "touch /dev/shm/a; df /dev/shm | awk '{print $2}'",
    "ls /dev/fd/1 /dev/stdout /dev/tty /dev/ptmx /dev/full /dev/urandom",
    "cat; test -t 1",
    "ulimit -n 4096",
    "mv /old /moved; ln /gone /linked",
)


@pytest.mark.parametrize("network", ["default", "none", "host"])
def test_what_a_build_step_may_do(engines: list[Engine], network: str) -> None:
    script = "; ".join(f"({each}) >>/results 2>&1; echo =$? >>/results; echo >>/results" for each in PROBES)

    def results(engine: Engine) -> dict[str, str]:
        engine.run(build(f"{R}/probe", f"RUN {script}", f"--no-cache --network={network}"))
        printed = engine.run(f"docker run --rm {R}/probe cat /results")
        return dict(zip(PROBES, printed.strip().split("\n\n"), strict=True))

    of_docker, of_covey = map(results, engines)
    different = {
        each: (of_docker[each], of_covey[each]) for each in PROBES if of_docker[each] != of_covey[each]
    }
    if network == "default":  # Covey's steps then are in the host's network, and get no raw sockets
        assert [different.pop(each)[1][-2:] for each in PROBES if each.startswith("ping")] == ["=1", "=1"]
        assert different.pop(PROBES[0])[1] == of_docker[PROBES[0]].replace("a80425fb", "a80405fb")
    assert not different, json.dumps(different, indent=1)
    same(engines, Engine.names)
