"""Programs that use Docker's API: the Python library docker-py, and Prometheus, which finds what to watch."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import docker
import pytest
from docker.types import EndpointSpec, RestartPolicy, SecretReference, ServiceMode

from devcluster import cluster
from devcluster.paths import address_of
from tests.support.clusters.dev_cluster import DevCluster

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

PROMETHEUS = "127.0.0.1:9099"


def test_docker_py_manages_services_and_what_they_use(dev: DevCluster) -> None:
    client = docker.DockerClient(base_url=f"unix://{dev.paths.docker_socket('m1')}", timeout=60)
    assert client.info()["Swarm"]["ControlAvailable"]
    assert {node.attrs["Description"]["Hostname"] for node in client.nodes.list()} == {"m1", "w1", "w2"}
    assert client.swarm.attrs["ID"] == client.info()["Swarm"]["Cluster"]["ID"]

    network = client.networks.create("front", driver="overlay", labels={"tier": "1"})
    secret = client.secrets.create(name="key", data=b"abc")
    config = client.configs.create(name="site", data=b"hello")
    assert client.configs.get(config.id).attrs["Spec"]["Data"] == "aGVsbG8="
    service = client.services.create(
        dev.tools,
        command=["sh", "-c", "cat /run/secrets/key; httpd; exec idle"],
        name="talk",
        mode=ServiceMode("replicated", replicas=2),
        networks=[network.id],
        secrets=[SecretReference(secret.id, "key")],
        endpoint_spec=EndpointSpec(ports={8080: 80}),
        restart_policy=RestartPolicy("on-failure", max_attempts=3),
    )
    assert service.attrs["Spec"]["TaskTemplate"]["RestartPolicy"]["MaxAttempts"] == 3
    dev.until("its tasks", lambda: len(dev.running("talk")) == 2)
    dev.until("their output", lambda: b"".join(service.logs(stdout=True)) == b"abcabc")
    service.reload()
    assert service.scale(1)
    dev.until("one task", lambda: len(dev.running("talk")) == 1)
    service.reload()
    service.update(labels={"a": "b"})
    service.reload()
    assert service.attrs["Spec"]["Labels"] == {"a": "b"}
    assert service.attrs["Spec"]["EndpointSpec"]["Ports"][0]["PublishedPort"] == 8080, "as before"

    with pytest.raises(docker.errors.APIError, match="use") as refused:
        secret.remove()
    assert refused.value.status_code == 400
    with pytest.raises(docker.errors.NotFound):
        client.services.get("nosuch")
    for each in (service, secret, config, network):
        each.remove()
    assert not client.services.list()


@contextmanager
def prometheus(dev: DevCluster, folder: Path) -> Iterator[None]:
    """Prometheus on a manager, which finds nodes, services and tasks by Docker's API."""
    host = f"unix://{dev.paths.docker_socket('m1')}"
    roles = [
        {"job_name": role, "dockerswarm_sd_configs": [{"host": host, "role": role, "refresh_interval": "1s"}]}
        for role in ("nodes", "services", "tasks")
    ]
    # The address of a container's published port, as Prometheus is not on the container's network.
    relabel = {"source_labels": ["__meta_docker_port_public"], "regex": "(.+)", "target_label": "__address__"}
    containers = {
        "job_name": "containers",
        "scrape_interval": "1s",
        "docker_sd_configs": [{"host": f"unix://{dev.paths.docker_socket('w1')}", "refresh_interval": "1s"}],
        "relabel_configs": [relabel | {"replacement": f"{address_of('w1')}:$1"}],
    }
    node = {"job_name": "node", "scrape_interval": "1s", "static_configs": [{"targets": ["127.0.0.1:9323"]}]}
    file = folder / "prometheus.yml"
    file.write_text(json.dumps({"scrape_configs": [*roles, containers, node]}))  # JSON is YAML, too
    options = (
        f"--config.file={file}",
        f"--storage.tsdb.path={folder}/data",
        f"--web.listen-address={PROMETHEUS}",
    )
    argv, _ = cluster.inside(dev.paths, "m1", ["prometheus", *options])
    with (folder / "log").open("w") as log, subprocess.Popen(argv, stdout=log, stderr=log) as process:
        try:
            yield
        finally:
            process.kill()


def test_prometheus_finds_the_cluster(dev: DevCluster, tmp_path: Path) -> None:
    dev.covey("network", "create", "front")  # services are found by their virtual addresses
    dev.create("web", "--replicas", "2", "--network", "front", f"{dev.web}:1")

    measured = ("-c", "echo answers 42 > /www/metrics; exec httpd -f -p 80 -h /www")
    published = (
        "--mode=global",
        "--publish=mode=host,published=9100,target=80",
        "--entrypoint=sh",
        "--stop-signal=KILL",
    )
    dev.create("measured", *published, f"{dev.web}:1", *measured)

    def targets() -> dict[str, list[dict[str, str]]]:
        """The labels and the health of each target; none while Prometheus is starting and answers 503."""
        answer = dev.exec("m1", "curl", "-sf", f"http://{PROMETHEUS}/api/v1/targets?state=active")
        found = dict[str, list[dict[str, str]]]()
        for each in json.loads(answer)["data"]["activeTargets"] if answer else ():
            found.setdefault(each["scrapePool"], []).append(
                each["discoveredLabels"] | {"health": each["health"]}
            )
        return found

    def labels(job: str, name: str) -> set[str]:
        return {each[f"__meta_dockerswarm_{name}"] for each in targets().get(job, ())}

    with prometheus(dev, tmp_path):
        dev.until("the nodes", lambda: labels("nodes", "node_hostname") == {"m1", "w1", "w2"})
        dev.until("the service", lambda: labels("services", "service_name") == {"web"})
        dev.until("a container", lambda: "up" in {each["health"] for each in targets().get("containers", ())})
        running = {task.id for task in dev.running("web")}
        dev.until("its tasks", lambda: labels("tasks", "task_id") >= running)
        dev.until("a scrape", lambda: [each["health"] for each in targets().get("node", ())] == ["up"])
