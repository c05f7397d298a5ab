"""The sample stack `postgres.yml` on a dev cluster, with a client that commits rows all the time."""

import os
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from covey.model.data_reports import awaited_data
from covey.model.objects import Task
from covey.trash.entries import TrashedFiles
from covey.trash.folders import TrashFolders
from devcluster.paths import CHECKOUT
from tests.support.clusters import traces
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data import postgres_image

STACK, SERVICE, VOLUME = "pg", "pg_db", "pg_data"
WORKERS = ("w1", "w2")
_SAMPLE = CHECKOUT / "deploy" / "stacks" / "postgres.yml"
# psql prints an id once its row is committed. It is ended every few seconds, as its server may have vanished.
_CLIENT = r"""
trap 'exit 0' TERM
export PGPASSWORD=$(cat /run/secrets/db-password)
while :; do
    echo 'INSERT INTO orders DEFAULT VALUES RETURNING id \watch 0.02' |
        timeout 2 psql -h db -U postgres -qAt >>/notes/acknowledged &
    wait $!
    usleep 100000
done
"""


class Database:
    """The database runs on a worker, `node`. The client runs on the manager, and notes the rows that were acknowledged.

    The node of the database has more tasks than any other, so that spreading alone would choose another one.
    """

    def __init__(self, dev: DevCluster, folder: Path) -> None:
        self.dev = dev
        self.node = ""
        self._folder = folder
        self._notes = folder / "notes" / "acknowledged"
        self._stack_file = folder / "postgres.yml"

    def begin(self) -> None:
        """Do what the head of the sample says, with only the image replaced."""
        dev, image = self.dev, postgres_image.push(self.dev.paths)
        self._stack_file.write_text(_SAMPLE.read_text().replace("image: postgres:17", f"image: {image}"))
        (self._folder / "password").write_text("a-password\n")
        self._notes.parent.mkdir()
        self._notes.touch()
        self._notes.chmod(0o666)
        dev.covey("network", "create", "backend")
        dev.covey("secret", "create", "db-password", str(self._folder / "password"))
        dev.covey(
            *("service", "create", "--detach", "--name", "client", "--constraint", "node.hostname==m1"),
            *("--network", "backend", "--secret", "db-password", "--restart-delay", "100ms"),
            *("--mount", f"type=bind,source={self._notes.parent},target=/notes", image, "sh", "-c", _CLIENT),
        )
        self.deploy("--detach")
        self.node = dev.until("the database", lambda: dev.running(SERVICE))[0].node
        assert self.node in WORKERS
        self._crowd()
        self.check()

    def deploy(self, *options: str) -> str:
        return self.dev.covey("stack", "deploy", *options, "-c", str(self._stack_file), STACK, timeout_s=180)

    @property
    def other_worker(self) -> str:
        return next(node for node in WORKERS if node != self.node)

    def _crowd(self) -> None:
        self.dev.covey(
            *(
                "service",
                "create",
                "--detach",
                "--name",
                "crowd",
                "--replicas",
                "3",
                "--restart-delay",
                "100ms",
            ),
            *("--constraint", f"node.hostname=={self.node}", self.dev.tools),
        )

    def moved_to(self, node: str) -> None:
        """Expect the database on another node from now on."""
        self.node = node
        self.check()
        self.dev.covey("service", "rm", "crowd")
        self.dev.until("its name to be free", lambda: "crowd" not in self.dev.covey("service", "ls"))
        self._crowd()

    def server(self) -> traces.Process:
        """Wait until a healthy server runs, and return its first process."""

        def find() -> traces.Process | None:
            there = traces.all_containers(self.dev.paths, self.dev.config.nodes)
            return next((there.get(task.id) for task in self.dev.running(SERVICE)), None)

        found = self.dev.until("a healthy server", find, 120)
        assert found is not None
        return found

    @contextmanager
    def replaced(self) -> Iterator[traces.Process]:
        """The block ends the server. The next one must run on the same node, with all rows."""
        self.dev.until_ready("crowd")
        old = self.server()
        yield old
        self.dev.until("the end of the old server", lambda: not old.lives)
        self.check()

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """Keep the server from ending, as a long checkpoint would."""
        pid = self.server().pid
        os.kill(pid, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(pid, signal.SIGCONT)

    def until_it_waits(self) -> Task:
        """Wait until a task waits for the node with the data, and return it."""

        def find() -> list[Task]:
            id = self.dev.call(lambda client: client.get_service(SERVICE)).service.id
            return [task for task in self.dev.call(lambda client: client.tasks(id)) if awaited_data(task)]

        (task,) = self.dev.until("a task that waits for its data", find)
        assert f"volume {VOLUME} is on node {self.node}" in task.status.err
        return task

    def query(self, statement: str) -> list[str]:
        return self.dev.covey("exec", SERVICE, "psql", "-U", "postgres", "-Atc", statement).split()

    def acknowledged(self) -> set[str]:
        return set(self._notes.read_text().rpartition("\n")[0].split())

    def check(self) -> None:
        """The server is where its data is, takes new rows, has all that were acknowledged, and was always alone."""
        self.server()
        self.check_alone()
        assert [task.node for task in self.dev.running(SERVICE)] == [self.node], "it is where its data is"
        before = len(self.acknowledged())
        self.dev.until("new rows", lambda: len(self.acknowledged()) > before)
        acknowledged = self.acknowledged()
        rows = self.dev.until("the rows", lambda: self.query("SELECT id FROM orders"))
        lost = acknowledged - set(rows)
        assert not lost, f"{len(lost)} of {len(acknowledged)} acknowledged rows are lost"

    def check_alone(self) -> None:
        nodes = self.dev.config.nodes
        places = [*map(self.directory, nodes), *(each.files for node in nodes for each in self.trashed(node))]
        notes = [each / postgres_image.SECOND_SERVER for each in places]
        assert not [each.read_text() for each in notes if each.exists()], "two servers had one directory"

    def directory(self, node: str) -> Path:
        return self.dev.paths.state(node) / "volumes" / VOLUME / "data"

    def trashed(self, node: str) -> list[TrashedFiles]:
        return [each for each in TrashFolders(self.dev.paths.state(node)).list() if each.note.name == VOLUME]
