"""The real Traefik, with its defaults, loses no request while the tasks behind it are replaced, removed and moved."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.real_programs import program
from tests.support.traffic.load import Load
from tests.support.traffic.load_generator import Settings
from tests.support.traffic.service_under_load import ServiceUnderLoad, cpu_priority

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]

PROXY_PORT, API_PORT = 8000, 8001
POLLS_S = 120.0  # several of Traefik's polls
REQUESTS_MIN = 10_000
LABELS = (
    "--label=traefik.http.routers.web.rule=PathPrefix(`/`)",
    "--label=traefik.http.services.web.loadbalancer.server.port=80",
)
ARGUMENTS = (
    "--global.checknewversion=false",
    "--global.sendanonymoususage=false",
    "--api.insecure",  # for the test to see which tasks Traefik knows
    "--providers.swarm.network=net1",
    "--providers.swarm.exposedbydefault=false",
)


class BehindTraefik(ServiceUnderLoad):
    """The service `web`, and Traefik in a task on the manager."""

    def start(self, *options: str) -> None:
        traefik = program("traefik").resolve()
        print(subprocess.run([traefik, "version"], capture_output=True, text=True, check=True).stdout)
        self.begin("--label=traefik.enable=true", *LABELS, "--update-parallelism=1", *options)
        self.dev.create(
            "traefik", "--constraint=node.role==manager", "--network=net1", "--entrypoint=/traefik",
            f"--publish={PROXY_PORT}:80", f"--publish={API_PORT}:8080",
            f"--mount=type=bind,source={traefik},target=/traefik,readonly",
            "--mount=type=bind,source=/var/run/docker-read-only.sock,target=/var/run/docker.sock",
            self.dev.tools, *ARGUMENTS,
        )  # fmt: skip
        self.until_traefik_knows()

    def until_traefik_knows(self) -> None:
        """Wait until no task is stopping, and Traefik sends to exactly those that run."""

        def only_wanted_tasks_run() -> bool:
            running = self.ids(lambda task: task.runs)
            return len(running) == self.replicas and running == self.unfinished()

        self.dev.until("the old tasks to end", only_wanted_tasks_run, POLLS_S)
        self.dev.until("Traefik to know the tasks", lambda: self._servers() == self._addresses(), POLLS_S)

    def _servers(self) -> set[str]:
        url = f"http://{address_of('m1')}:{API_PORT}/api/http/services/web@swarm"
        service = json.loads(self.dev.exec(OUTSIDE, "curl", "-sf", "--max-time", "3", url) or "{}")
        return set(service.get("serverStatus", ()))

    def _addresses(self) -> set[str]:
        state = self.dev.call(lambda client: client.inspect_network("net1"))
        (web,) = (each for each in state.services if each.name == "web")
        return {f"http://{each.addresses[0]}:80" for each in web.backends}

    @contextmanager
    def requests(self) -> Iterator[Load]:
        settings = Settings([f"{address_of('m1')}:{PROXY_PORT}"], connections=8, pause_ms=80)
        with (
            cpu_priority(self.dev.paths),
            Load({"outside": (self.dev.paths.netns(OUTSIDE), settings)}) as load,
        ):
            yield load

    def update(self, *options: str) -> None:
        self.covey("service", "update", *options, "web")

    def scale_down(self, replicas: int) -> None:
        self.replicas = replicas
        self.covey("service", "scale", "--detach", f"web={replicas}")

    @contextmanager
    def phase(self, load: Load, name: str) -> Iterator[None]:
        """Count the requests under a name, until Traefik has noticed what happens meanwhile."""
        with load.phase(name):
            yield
            self.until_traefik_knows()


@pytest.mark.alone
def test_no_request_is_lost(dev: DevCluster) -> None:
    web = BehindTraefik(dev, replicas=4)
    web.start()
    assert "the service has labels of Traefik" in dev.covey("service", "update", "--plan", "--force", "web")
    with web.requests() as load:
        with web.phase(load, "update"):
            web.update(f"--image={web.image}:2")
        with web.phase(load, "drain"):
            web.drain()
        with web.phase(load, "scale to 2"):
            web.scale_down(2)
        with web.phase(load, "scale to 1, and the leader dies"):
            web.scale_down(1)
            dev.until("a task to linger", lambda: "lingers on" in dev.covey("service", "why", "web"))
            dev.kill("m1", "manager")
            dev.power_on()
        with web.phase(load, "one replica, start-first"):
            web.update(f"--image={web.image}:1", "--update-order=start-first")
    web.lose_nothing(load)
    assert sum(phase.requests for phase in load.phases()) >= REQUESTS_MIN


@pytest.mark.alone
def test_without_lingering_requests_are_lost(dev: DevCluster) -> None:
    web = BehindTraefik(dev, replicas=4)
    web.start("--linger=0s", "--drain-time=0s")
    with web.requests() as load, web.phase(load, "update"):
        web.update(f"--image={web.image}:2")
    print(load.table())
    assert load.failures()
