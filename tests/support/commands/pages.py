"""Runs the commands of the docs: every `sh` block of a page, in order, in one shell.

A block that cannot be run says why: ```sh no-run: reason

Pages that begin with `covey dev up` make and remove their cluster; the others use a running one, and
leave no service behind. In place of the tutorials' cluster `first`, which a reader may have up, comes one of ours.
"""

import os
import re
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from devcluster.paths import ClusterPaths
from tests.support.clusters import crashes, node_log
from tests.support.waiting import TIMEOUT_S

ROOT = Path(__file__).parents[3]
PAGES = sorted((ROOT / "docs").rglob("*.md"))  # the README has its own tests
BLOCK = re.compile(
    r"^```(?P<info>(?:sh|bash|console|shell)\b[^\n]*)\n(?P<text>.*?)^```$", re.MULTILINE | re.DOTALL
)
CLUSTER_NAME = re.compile(r"--name first\b")
PAGE_TIMEOUT_S = 4 * TIMEOUT_S


def blocks(page: Path) -> tuple[list[str], list[str]]:
    """The page's commands that are to be run, and the reasons of those that are not. Raises where one lacks."""
    found, reasons = list[str](), list[str]()
    for block in BLOCK.finditer(page.read_text()):
        language, _, rest = block["info"].partition(" ")
        if language == "console":  # `tests/support/manual` runs these
            continue
        assert language == "sh", f"{page.name}: commands are in blocks named sh"
        if rest:
            assert re.fullmatch(r"no-run: \S.+", rest), f"{page.name}: '{rest}' is not 'no-run: reason'"
            reasons.append(rest)
        else:
            found.append(block["text"])
    return found, reasons


RUN = [page for page in PAGES if blocks(page)[0]]


def makes_its_cluster(page: Path) -> bool:
    return "covey dev up --name first" in "".join(blocks(page)[0])


ON_A_CLUSTER = [page for page in RUN if not makes_its_cluster(page)]
WITH_THEIR_OWN = [page for page in RUN if makes_its_cluster(page)]


def run_commands(page: Path, paths: ClusterPaths, under: Sequence[str] = ()) -> str:
    """Run a page's commands, in a shell that `under` starts; returns what was printed."""
    text = "".join(CLUSTER_NAME.sub(f"--name {paths.name}", block) for block in blocks(page)[0])
    check_logs = f"{sys.executable} -P {node_log.__file__} {paths.root}/{crashes.DEV_LOGS}"
    text = text.replace("covey dev down", f"{check_logs}\ncovey dev down")
    prelude = "" if makes_its_cluster(page) else f'eval "$(covey dev env --name {paths.name})"\n'
    script = f"set -eu\n{prelude}{text}"
    done = subprocess.run(
        [*under, "bash", "-c", script],
        cwd=ROOT,
        env=os.environ | {"PATH": f"{ROOT}/.venv/bin:{os.environ['PATH']}"},
        capture_output=True,
        text=True,
        timeout=PAGE_TIMEOUT_S,
        check=False,
    )
    assert done.returncode == 0, f"{script}\n---\n{done.stdout}\n---\n{done.stderr}"
    return done.stdout


def check_output(page: Path, output: str) -> None:
    """Check that a page printed what its text promises."""
    for expected in EXPECTED[page.name]:
        assert re.search(expected, output), f"{expected!r} is not in what {page.name} prints:\n{output}"


# What each page must print, besides ending with exit code 0.
EXPECTED = {
    "first-app.md": (
        r"hello_web answers at http://localhost:3000\n",
        r"Hello from hello_web\.1\S*\. This is visit 1\.",
        r"Good morning from hello_web\.1\S*\. This is visit 2\.",
        r"hello_web answers at https://hello\.localhost\n",
        r"Good morning from hello_web\.1\S*\. This is visit 3\.",
    ),
    "first-cluster.md": (
        r"web answers at http://localhost:\d+",
        r"version=1 task=web\.",
        r"client\.1\..* \| version=1 ",
        r"web\.6 .*Running",
    ),
    "lock-managers.md": (r"Problem: this manager is locked", r"m1 +Ready", r"Autolock: off"),
    "try-on-one-machine.md": (r"version=1 task=web\.",),
    "serve-https.md": (
        r"version=1 task=shop\.",
        r"location: https://shop\.localhost/",
        r"(version=2 task=api\..*\n){2}",
        r"https://shop\.localhost/cgi-bin +api +80 +1/1",
    ),
    "limit-who-may-connect.md": (
        r"only 192\.0\.2\.0/24, 198\.51\.100\.7/32 may connect",
        r"a password is needed\nversion=1 task=staging\.",
        r"its routes deny 203\.0\.113\.7/32",
    ),
    "publish-a-port.md": (
        r"version=1 task=web\.",
        r"\*:30000->80/tcp|\*:3[0-2]\d{3}->80/tcp",
        r"task=near\..* client=10\.77\.0\.3",
        r'\{"active_tasks": \{"shop": [01]\}\}',
    ),
    "update-and-roll-back.md": (
        r"create api\.1 on ",
        r"State: rollback-completed",
        r"api\.4 .*demo/web:2 .*Running",
        r"restores 2",
        r"0/4 \(stopped\)",
    ),
    "encrypt-a-network.md": (r"verify: Service safe converged", r"[Ee]ncryption: (kernel|wireguard-go)"),
    "deploy-stacks.md": (
        r"create service shop_web",
        r"Stack shop is complete",
        r"image: .*/demo/web:1 → .*/demo/web:2",
        r"Removing network shop_default",
    ),
    "start-services-in-order.md": (r"Job migrate is complete",),
    "report-a-problem.md": (r"Read summary\.txt first",),
    "run-single-containers.md": (r"42\nexit code 3",),
    "run-a-sidecar.md": (r"127\.0\.0\.1", r"httpd"),
    "run-jobs.md": (
        r"0/0 \(6/6 completed\)",
        r"sums\.0\..* \| 42",
        r"Job where is complete: 3 of 3 tasks",
        r"exit code 1",
        r"fails\.0 .*Failed",
    ),
    "keep-a-standby.md": (
        r"w1 +data .* w2, .* behind",
        r"w2 +data .* w1, .* behind",
        r"gives up what was written",
        r"unsent-writes +never",
    ),
    "keep-data.md": (r"w1 +data +local ", r"(db\.1\..* \| .*20\d\d\n){2}"),
    "check-health.md": (r"site\.1 .*\(healthy\)", r"unhealthy: .*cannot reach the database"),
    "use-a-registry.md": (r"no such image or tag", r"demo/web +2 .* m1, w1, w2"),
    "free-disk-space.md": (r"RECLAIMABLE", r"m1 +\d+ "),
    "run-commands-in-containers.md": (r"www/cgi-bin/index\.cgi", r"2 tasks ", r"web\.1\.\S+ +\d+\.\d+%"),
    "audit-a-cluster.md": (
        r"No problems on 3 nodes",
        r"No problems on 1 node ",
        r"Last audit of the managers: no problems, \d+ items checked, .* ago",
    ),
    "give-a-fixed-address.md": (r"task=intranet\.1\.\S+ node=\w+ client=10\.55\.0\.11",),
    "make-networks.md": (
        r"office +overlay .*10\.44\.0\.0/16",
        r"\bshop +overlay ",
        r"Endpoints|ENDPOINTS|VERSION",
    ),
    "drain-a-node.md": (
        r"This node left the cluster",
        r"joined a cluster as a worker",
        r"w2 +Ready",
    ),
    "run-several-managers.md": (
        r"w1 +Ready +Active +Reachable",
        r"yes \(4 of 4",
        r"w1 is now a worker",
        r"yes \(2 of 3",
    ),
    "back-up-data.md": (r"COVEY-BACKUP encrypted 1", r"web\.\d .*Running"),
    "recover-a-cluster.md": (
        r" /data/note\nin the backup: worth keeping\n",
        r"backups are paused",
        r"\nworth keeping\n",
        r"notes\.1\.notes\.\w+ +1 .* next in ",
        r"in the archive: worth keeping",
        r'"RepoTags":\["notes:1"\]',
        r"COVEY-BACKUP 1",
    ),
    "recover-from-lost-quorum.md": (
        r"2 of 3 managers do not answer",
        r"Quorum: yes \(1 of 1 managers respond\)",
        r"web\.\d .*Running",
    ),
    "reserve-generic-resources.md": (
        r"- gpu=UUID-2",
        r"DOCKER_RESOURCE_GPU=UUID-1",
        r"DOCKER_RESOURCE_GPU=UUID-2",
        r"train\.3 .*Pending",
    ),
    "keep-logs.md": (r"chatty\.1\..* \| .* UTC",),
    "mount-volumes.md": (r"tmpfs +64\.0M .* /cache",),
    "use-secrets-and-configs.md": (
        r"shop\.1\..* \| 14 /run/secrets/db-password",
        r"shop\.1\..* \| workers = 4",
        r"the password has 14 characters",
        r"Services that would be updated: shop",
        r"secret db-password: version 1 → version 2",
        r"- db-password version 1",
    ),
    "monitor-a-cluster.md": (
        r'covey_service_tasks_desired\{process="manager",service="web"\} 2',
        r'covey_service_tasks_running\{process="manager",service="web"\} 2',
    ),
    "find-out-why-a-start-is-slow.md": (
        r"become ready ",
        r"<- slowest",
        r"choose node .* so far .*needs node\.labels\.disk == ssd",
        r"end connections ",
    ),
    "find-out-why.md": (
        r"To do: .*label a node disk=ssd",
        r"picky\.1 +w1 +runs on w1",
        r"exit code 7",
    ),
}
