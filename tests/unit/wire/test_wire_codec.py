"""Tests that every struct of the model has a message with the same fields, and that no value is lost."""

import msgspec
import pytest

from covey.errors import Bug, InvalidArgument
from covey.model import assignments, objects, specs
from covey.model.networks import tables
from covey.model.states import RestartCondition, TaskState
from covey.v1 import assignments_pb2, objects_pb2, specs_pb2, tables_pb2
from covey.wire.codec import fields_of, from_message, to_message

# They have private keys, or digests of credentials. Without a message, no response can contain them by mistake.
NEVER_SENT = (
    "NotificationReceiver",
    "SentProblem",
    "AcmeAccount",
    "AcmeOrder",
    "ChallengeRecord",
    "KeyedCertificate",
    "RouteAuthority",
    "RouteCertificate",
)

PAIRS = [
    (struct, getattr(protos, "StoredVolume" if name == "Volume" else name))  # a node's calls have a `Volume`
    for module, protos in (
        (specs, specs_pb2),
        (objects, objects_pb2),
        (tables, tables_pb2),
        (assignments, assignments_pb2),
    )
    for name, struct in vars(module).items()
    if isinstance(struct, type)
    and issubclass(struct, msgspec.Struct)
    and struct.__module__ == module.__name__
    and name not in ("Spec", "Part", *NEVER_SENT)
]


@pytest.mark.parametrize(("struct", "message"), PAIRS, ids=lambda c: c.__name__)
def test_model_and_proto_have_the_same_fields(struct: type[msgspec.Struct], message: type) -> None:
    ours = {field.name for field in fields_of(struct, message)}
    assert ours == set(message.DESCRIPTOR.fields_by_name)  # type: ignore[attr-defined]


def test_zero_is_kept_where_the_default_differs() -> None:
    policy = specs.RestartPolicy(condition=RestartCondition.NONE, delay_ns=0)
    assert from_message(to_message(policy, specs_pb2.RestartPolicy), specs.RestartPolicy) == policy


def test_a_list_equal_to_its_default_is_kept() -> None:
    spec = specs.ClusterSpec()
    assert spec.address_pools, "the default is a list that is not empty"
    assert from_message(to_message(spec, specs_pb2.ClusterSpec), specs.ClusterSpec) == spec


def test_missing_fields_get_their_defaults() -> None:
    assert from_message(specs_pb2.ServiceSpec(), specs.ServiceSpec) == specs.ServiceSpec()


def test_only_structs_that_come_are_examined() -> None:
    class Task(msgspec.Struct, frozen=True):
        not_in_the_message: int = 0

    class Service(msgspec.Struct, frozen=True):
        name: str = ""
        task: Task = Task()

    assert from_message(specs_pb2.ServiceSpec(name="web"), Service) == Service("web")
    with pytest.raises(Bug, match="not_in_the_message has no field"):
        from_message(specs_pb2.ServiceSpec(task=specs_pb2.TaskSpec()), Service)


def test_an_unknown_exit_code_differs_from_zero() -> None:
    unknown, zero = objects.TaskStatus(), objects.TaskStatus(exit_code=0)
    for status in (unknown, zero):
        assert from_message(to_message(status, objects_pb2.TaskStatus), objects.TaskStatus) == status


def test_an_unknown_enumeration_value_is_refused() -> None:
    message = objects_pb2.TaskStatus(state=7)  # type: ignore[arg-type]
    with pytest.raises(InvalidArgument, match="state: 7 is not one of new=0"):
        from_message(message, objects.TaskStatus)
    assert from_message(objects_pb2.TaskStatus(), objects.TaskStatus).state is TaskState.NEW


@pytest.mark.parametrize("value", [specs.Resources(pids=1 << 63), specs.RegistryAuth(username="\udcff")])
def test_values_that_cannot_be_encoded_are_refused(value: msgspec.Struct) -> None:
    message_type = getattr(specs_pb2, type(value).__name__)
    with pytest.raises(InvalidArgument, match=f"{type(value).__name__}: a value cannot be sent"):
        to_message(value, message_type)


def test_an_error_names_the_part_that_cannot_be_encoded() -> None:
    placement = specs.Placement(platforms=(specs.Platform("linux"), specs.Platform("\udcff")))
    with pytest.raises(InvalidArgument, match="Platform: a value cannot be sent"):
        to_message(specs.TaskSpec(placement=placement), specs_pb2.TaskSpec)
