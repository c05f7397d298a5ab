"""Updates through Docker's API: clients read back what they set, and settings that the API lacks are kept."""

from enum import IntEnum
from types import UnionType
from typing import Any, get_args, get_origin, get_type_hints

import msgspec
from hypothesis import given
from hypothesis import strategies as st

from covey import docker_json
from covey.docker_json import DockerServiceSpec
from covey.docker_json.parse import decode
from covey.docker_json.parse.services import updated_service
from covey.model.specs import (
    ContainerSpec,
    FileReference,
    GenericResource,
    HealthCheck,
    LogConfig,
    ServiceMode,
    ServiceSpec,
    Ulimit,
    UpdateConfig,
)

WORDS = st.sampled_from(["", "a", "b.c", "d-e"])
FIXED: dict[tuple[type, str], st.SearchStrategy[Any]] = {
    (ContainerSpec, "image"): st.sampled_from(["web", "web:1", "r:5000/web:2"]),
    (ContainerSpec, "image_digest"): st.sampled_from(["", "sha256:1", "sha256:2"]),
    (ContainerSpec, "hosts"): st.just(("db:10.0.0.7",)) | st.just(()),
    (ContainerSpec, "seccomp_profile"): st.just(""),
    (ContainerSpec, "registry_auth"): st.none(),
    (ContainerSpec, "capability_add"): st.just(("NET_ADMIN",)) | st.just(()),
    (ContainerSpec, "capability_drop"): st.just(("ALL",)) | st.just(()),
    (FileReference, "file"): st.sampled_from(["f1", "f2"]),
    (FileReference, "env"): st.just(
        ""
    ),  # Docker's clients see files: tests/unit/files/test_secret_variables.py
    (LogConfig, "driver"): st.just("local"),
    (HealthCheck, "retries"): st.integers(1, 2),
    (GenericResource, "value"): st.just(""),
    (GenericResource, "count"): st.integers(1, 3),
    (ServiceMode, "replicas"): st.integers(0, 3),
    (ServiceMode, "total_completions"): st.integers(3, 4),  # at least `max_concurrent`, as managers have it
    (ServiceMode, "max_concurrent"): st.integers(1, 3),
    (UpdateConfig, "monitor_ns"): st.integers(1, 2),
    (Ulimit, "name"): st.just("nofile"),
}


def values(kind: Any) -> st.SearchStrategy[Any]:
    """Any value of a field of a spec."""
    if isinstance(kind, UnionType):
        return st.none() | values(next(each for each in get_args(kind) if each is not type(None)))
    if get_origin(kind) is tuple:
        return st.lists(values(get_args(kind)[0]), max_size=2).map(tuple)
    if get_origin(kind) is dict:
        return st.dictionaries(WORDS, WORDS, max_size=2)
    if issubclass(kind, msgspec.Struct):
        return specs(kind)
    if issubclass(kind, IntEnum):
        return st.sampled_from(list(kind))
    simple = {str: WORDS, bool: st.booleans(), int: st.integers(0, 2), float: st.sampled_from([0.0, 0.5])}
    return simple[kind]


def specs(kind: type[msgspec.Struct]) -> st.SearchStrategy[Any]:
    """Any struct, each of whose fields may also have its default."""
    usual, hints = kind(), get_type_hints(kind)
    fields = {
        each.name: FIXED[kind, each.name]
        if (kind, each.name) in FIXED
        else st.just(getattr(usual, each.name)) | values(hints[each.name])
        for each in msgspec.structs.fields(kind)
    }
    return st.builds(kind, **fields)


SERVICES = specs(ServiceSpec)


def sent(spec: ServiceSpec) -> DockerServiceSpec:
    """The spec as a client sends it back."""
    return decode(docker_json.encode(docker_json.service_spec(spec)), DockerServiceSpec)


@given(SERVICES)
def test_what_is_sent_back_unchanged_changes_nothing(spec: ServiceSpec) -> None:
    assert updated_service(spec, sent(spec), {}) == spec


@given(SERVICES, SERVICES)
def test_a_client_reads_what_it_asked_for(stands: ServiceSpec, other: ServiceSpec) -> None:
    asked = docker_json.service_spec(other, defaults=True)
    assert docker_json.service_spec(updated_service(stands, sent(other), {}), defaults=True) == asked
