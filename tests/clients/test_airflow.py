"""The real DockerOperator and DockerSwarmOperator of Airflow, with their default settings and without a scheduler."""

from pathlib import Path

import pytest

from tests.clients.single_host import SCENARIOS, SingleHost
from tests.support.docker_api.real_programs import program

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]


def test_airflow_runs_tasks_as_containers_and_as_services(host: SingleHost, tmp_path: Path) -> None:
    log = host.run(tmp_path, program("airflow").with_name("python"), SCENARIOS / "with_airflow.py")
    assert "the service says 42" in log
    states = [host.inspect(name)["State"] for name in host.containers() if not name.startswith("airflow-")]
    assert sorted((each["Status"], each["ExitCode"]) for each in states) == [("exited", 0), ("exited", 3)]
