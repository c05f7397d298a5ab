"""What services do by themselves, set and changed by the real `docker` through labels."""

import json
from pathlib import Path

import pytest

from covey.model.states import TaskState
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.docker_command import shown

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(600)]

STACK = """
version: "3.8"
services:
  db:
    image: {web}:1
    deploy: {{placement: {{constraints: [node.hostname == w2]}}}}
  web:
    image: {web}:{version}
    deploy:
      labels:
        covey.autoscale: max=3,memory=1k,warmup=0s
        covey.update-canary: "1"
        covey.place: near=db
        covey.route: http://web.test
  job:
    image: {web}:1
    deploy:
      mode: replicated-job
      labels: {{covey.schedule: "@yearly"}}
"""


def test_docker_stack_deploy_carries_them_and_docker_service_update_keeps_them(
    dev: DevCluster, tmp_path: Path
) -> None:
    def docker(*arguments: str) -> str:
        return "\n".join(shown(dev.paths.docker_socket("m1"), *arguments))

    def deploy(version: int) -> None:
        (tmp_path / "stack.yml").write_text(STACK.format(web=dev.web, version=version))
        print(docker("stack", "deploy", "--detach=true", "-c", str(tmp_path / "stack.yml"), "s"))

    def web() -> dict:
        return json.loads(docker("service", "inspect", "--format", "{{json .}}", "s_web"))

    deploy(1)
    dev.until("three tasks", lambda: len(dev.running("s_web")) == 3)
    assert dev.spread("s_web")["w2"] >= 2  # the first one may have come before db
    assert (web()["Spec"]["Mode"], web().get("PreviousSpec")) == ({"Replicated": {"Replicas": 3}}, None)
    old = {task.id for task in dev.running("s_web")}

    docker("service", "scale", "--detach", "s_web=1")
    deploy(2)
    dev.until("the canary", lambda: "1 canary running" in web().get("UpdateStatus", {}).get("Message", ""))
    assert old < {task.id for task in dev.running("s_web")}
    docker("service", "update", "--detach", "--label-add", "a=b", "s_web")
    docker("service", "rollback", "--detach", "s_web")
    dev.until("the canary to go", lambda: {task.id for task in dev.running("s_web")} == old)
    assert web()["Spec"]["Mode"] == {"Replicated": {"Replicas": 3}}

    assert dev.covey("route", "ls", "--format", "{{.URL}} {{.Healthy}}").strip() == "http://web.test 3/3"

    assert not dev.tasks("s_job")
    docker("service", "update", "--detach", "--force", "s_job")
    dev.until("the run", lambda: [task.state for task in dev.tasks("s_job")] == [TaskState.RUNNING])
