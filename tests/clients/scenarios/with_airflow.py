"""Airflow's operators, called as a worker calls them. `test_airflow.py` runs it."""

import os
import pickle
import unittest

from airflow.exceptions import AirflowException
from airflow.providers.docker.exceptions import DockerContainerFailedException
from airflow.providers.docker.operators.docker import DockerOperator
from airflow.providers.docker.operators.docker_swarm import DockerSwarmOperator


def execute(operator: type[DockerOperator], script: str, **settings: object) -> object:
    """The result of a task, or the error by which it fails."""
    task = operator(task_id="task", image=os.environ["IMAGE"], command=["sh", "-ec", script], **settings)
    try:
        return task.execute({})
    except AirflowException as error:
        return error


class Scenarios(unittest.TestCase):
    def test_a_container_returns_its_last_line(self) -> None:
        result = execute(DockerOperator, 'echo first; touch "$AIRFLOW_TMP_DIR/a"; echo "$AIRFLOW_TMP_DIR"/*')
        assert result == "/tmp/airflow/a", result

    def test_a_container_fails_with_its_log(self) -> None:
        result = execute(DockerOperator, "echo wrong >&2; exit 3")
        assert isinstance(result, DockerContainerFailedException), result
        assert result.logs == ["wrong"], result.logs

    def test_a_result_is_copied_from_a_container_that_has_ended(self) -> None:
        script = f"echo '{pickle.dumps(42, protocol=0).decode()}' >/result"
        settings = {"retrieve_output": True, "retrieve_output_path": "/result", "auto_remove": "success"}
        result = execute(DockerOperator, script, **settings)
        assert result == 42, result

    def test_a_service_completes(self) -> None:
        # The operator reads no log of a task that has ended before its first look.
        result = execute(DockerSwarmOperator, "echo the service says $((6 * 7)); sleep 2")
        assert result is None, result

    def test_a_service_fails(self) -> None:
        result = execute(DockerSwarmOperator, "exit 3")
        assert "Service did not complete" in str(result), result


if __name__ == "__main__":
    unittest.main(verbosity=2, warnings="ignore")
