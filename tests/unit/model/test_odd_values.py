"""Values that people write in another way than expected, and long ones."""

from collections.abc import Callable

import pytest

from covey import limits
from covey.errors import InvalidArgument
from covey.model.logs.log_limits import log_limits
from covey.model.names import name_fault
from covey.model.specs import LogConfig, ServiceSpec, TaskSpec
from covey.parse import addresses
from covey.parse.devices import device
from covey.parse.labelled_options import AUTOSCALE, CANARY, DATA_WAIT, PLACE, ROUTE, LabelledOption
from covey.parse.routes import route
from covey.validation.validate import check_service


@pytest.mark.parametrize(
    ("option", "word"),
    [
        *((option, "none") for option in (AUTOSCALE, CANARY, PLACE, ROUTE)),
        (PLACE, "spread"),
        (DATA_WAIT, "forever"),
        (DATA_WAIT, "default"),
    ],
)
def test_the_case_of_a_word_does_not_matter(option: LabelledOption, word: str) -> None:
    assert option.parse(word.title()) == option.parse(word.upper()) == option.parse(word)


def test_off_is_no_host_unless_it_has_a_scheme() -> None:
    assert ROUTE.parse("off") == ()
    assert ROUTE.parse("https://off")[0].host == "off"


@pytest.mark.timeout(20)  # quadratic cost would be hours
@pytest.mark.parametrize(
    ("parse", "text", "says"),
    [
        (route, "".join(map(chr, range(0x4E00, 0x9F00))) * 5, "too long for a part of a host name"),
        (device, "/a:" * 300_000 + "\n", "is not a device"),
    ],
    ids=["route", "device"],
)
def test_a_long_value_is_refused_at_once(parse: Callable[[str], object], text: str, says: str) -> None:
    with pytest.raises(InvalidArgument, match=says):
        parse(text)


def test_leading_zeros_do_not_lift_the_limit_of_log_files() -> None:
    found = log_limits(LogConfig(options={"max-file": "0000000019999"}))
    assert found.files == limits.container_log_files_max


def test_a_name_that_is_only_too_long_is_told_its_length() -> None:
    assert "it has 65 characters; use up to 63" in name_fault("a" * 65)


def test_the_network_of_another_container_has_a_hint() -> None:
    with pytest.raises(InvalidArgument, match="for a service --network-of"):
        check_service(ServiceSpec("web", task=TaskSpec(networks=(addresses.attachment("container:db"),))))
