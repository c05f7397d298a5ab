"""`x-drain-time` in stack files, beside the flag, the label, and older clients and managers."""

import pytest
from msgspec.structs import replace

from cli.compose import convert
from cli.compose.write import write_stack
from cli.spec.apply_options import update_spec
from covey.docker_json.parse.services import updated_service
from covey.docker_json.services import service_spec
from covey.model.specs import ServiceSpec
from covey.model.updates.task_changes import needs_new_tasks
from manager.control.stacks.kept_settings import with_kept_settings
from tests.support.stacks.stack_files import load, problems, reader

KEY = "x-drain-time: 45s"


def of_file(keys: str = "") -> ServiceSpec:
    printed = write_stack(load(f"services: {{web: {{image: web, {keys}}}}}").stack)
    return convert(load(printed), "shop", reader({})).services[0]


def seconds(spec: ServiceSpec) -> float:
    return spec.endpoint.drain_ns / 1e9


@pytest.mark.parametrize("time_s", [0, 5, 45])
@pytest.mark.parametrize("keys", ["x-drain-time: %ds", "deploy: {labels: [covey.drain-time=%ds]}"])
def test_the_file_wins_over_the_flag_and_restarts_nothing(keys: str, time_s: int) -> None:
    wanted = of_file(keys % time_s)
    by_hand = update_spec(wanted, {"drain_time": "9s"})
    assert seconds(wanted) == seconds(with_kept_settings(wanted, by_hand)) == time_s
    assert not needs_new_tasks(by_hand, wanted)


def test_a_file_without_the_key_resets_only_what_a_file_has_set() -> None:
    assert seconds(with_kept_settings(of_file(), of_file(KEY))) == 5
    assert seconds(with_kept_settings(of_file(), update_spec(of_file(KEY), {"drain_time": "9s"}))) == 9


def test_dockers_clients_set_it_by_the_label() -> None:
    plain = of_file("network_mode: host")
    sent = replace(service_spec(plain), Labels={"covey.drain-time": "1m"})
    assert seconds(updated_service(plain, sent, {})) == 60


@pytest.mark.parametrize("text", ["45", "-1s", "long"])
def test_a_wrong_time_is_refused(text: str) -> None:
    (problem,) = problems(f"services: {{web: {{image: web, x-drain-time: {text}}}}}")
    assert f"'{text}' is not a duration: write a number and a unit" in problem
