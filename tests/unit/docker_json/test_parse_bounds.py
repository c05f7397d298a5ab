"""Requests with values that no client of Docker sends get an error, and no crash."""

import json
from typing import Any

import pytest

from covey.docker_json.parse import decode
from covey.docker_json.parse.one_offs import DockerContainerCreate, check_honoured
from covey.docker_json.parse.services import new_service
from covey.docker_json.services import DockerServiceSpec
from covey.errors import InvalidArgument
from covey.model.containers.seccomp import parse_profile
from covey.model.specs import ContainerSpec, FileReference
from covey.validation.containers import check_references
from gateway.docker_api.filters import parse_filters
from tests.support.planners.counted_lines import counted_lines


@pytest.mark.parametrize(
    "body",
    [
        {"Labels": {"covey.linger": "9" * 1_000_001 + "s"}},
        {"TaskTemplate": {"ContainerSpec": {"Secrets": [{"File": {"UID": "1" * 5000, "GID": "0"}}]}}},
    ],
    ids=["a duration", "an owner"],
)
def test_a_number_with_very_many_digits_is_refused(body: Any) -> None:
    with pytest.raises(InvalidArgument):
        new_service(decode(json.dumps(body).encode(), DockerServiceSpec), {})


def test_of_a_field_that_is_given_twice_the_first_may_be_of_any_type() -> None:
    body = b'{"hostconfig": 1, "HostConfig": {"CpuRealtimePeriod": 2}}'
    with pytest.raises(InvalidArgument, match="CpuRealtimePeriod"):
        check_honoured(body, decode(body, DockerContainerCreate))


def test_json_that_is_not_utf8_is_refused() -> None:
    with pytest.raises(InvalidArgument, match="invalid filters"):
        parse_filters('{"name": ["\udcff"]}', ("name",))
    with pytest.raises(InvalidArgument, match="cannot be used"):
        parse_profile('{"defaultAction": "\udcff"}')


def test_secrets_that_are_variables_are_checked_in_linear_time() -> None:
    def lines(count: int) -> int:
        secrets = tuple(FileReference("s", env=f"S{n}") for n in range(count))
        with counted_lines() as counted:
            check_references(ContainerSpec(secrets=secrets, env=tuple(f"V{n}=" for n in range(count))))
        return counted.lines

    assert lines(400) < 5 * lines(100)
