"""Tests generic resources. Each kind has either names or a number."""

import pytest

from covey import limits
from covey.errors import InvalidArgument
from covey.model.placement import generic
from covey.model.specs import GenericResource

A, B, SSD = GenericResource("gpu", "a", 1), GenericResource("gpu", "b", 1), GenericResource("ssd", count=3)


@pytest.mark.parametrize(
    ("texts", "found"),
    [
        ((), ()),
        (("gpu=a", "gpu=b", "ssd=3"), (A, B, SSD)),
        (("gpu=a,gpu=b", " ssd = 3 "), (A, B, SSD)),
        (
            ("gpu=UUID-0:a/b", "GPU=1"),
            (GenericResource("gpu", "UUID-0:a/b", 1), GenericResource("GPU", count=1)),
        ),
        (("fpga.x-1=0x2",), (GenericResource("fpga.x-1", "0x2", 1),)),
    ],
)
def test_generic_resources_of_a_node(texts: tuple[str, ...], found: tuple[GenericResource, ...]) -> None:
    assert generic.offered(texts) == found


@pytest.mark.parametrize(
    ("texts", "sentence"),
    [
        (("gpu",), "generic-resource: 'gpu' is not KIND=NAME or KIND=NUMBER; write gpu=UUID-1, or ssd=3"),
        (("gpu=",), "'gpu=' is not KIND=NAME or KIND=NUMBER"),
        (("gpu=a,",), "'' is not KIND=NAME or KIND=NUMBER"),
        (("=1",), "'' is not a kind of resource"),
        (("g pu=1",), "'g pu' is not a kind of resource; use up to 63 letters"),
        (("x" * 64 + "=1",), "is not a kind of resource"),
        (("gpu=0",), "'gpu=0' is not a number from 1 to 1000000; leave it out if there are none"),
        (("gpu=-1",), "'gpu=-1' is not a number from 1"),
        (("gpu=" + "9" * 100,), "is not a number from 1"),
        (("gpu=a b",), "'gpu=a b' contains a name with spaces, = or special characters"),
        (("gpu=a=b",), "contains a name with spaces, = or special"),
        (("gpu=a", "gpu=2"), "generic-resource gpu=2: a kind has either a number or names"),
        (("gpu=2", "gpu=a"), "a kind has either a number or names"),
        (("gpu=a", "gpu=a"), "generic-resource gpu=a: listed twice"),
        (("gpu=2", "gpu=2"), "generic-resource gpu=2: the number is given twice"),
        (
            tuple(f"gpu={n:0>60}x" for n in range(100)),
            f"are more than the {limits.generic_resources_bytes_max} bytes",
        ),
    ],
)
def test_invalid_generic_resources_are_refused_with_the_remedy(texts: tuple[str, ...], sentence: str) -> None:
    with pytest.raises(InvalidArgument) as refusal:
        generic.offered(texts)
    assert sentence in str(refusal.value)


def test_a_container_gets_the_names_or_the_number_of_each_kind() -> None:
    assert generic.variables(()) == ()
    assert generic.variables((SSD, A, B)) == ("DOCKER_RESOURCE_GPU=a,b", "DOCKER_RESOURCE_SSD=3")


def test_generic_resources_as_text_can_be_parsed_again() -> None:
    assert generic.describe((A, B, SSD)) == "gpu=a, gpu=b, ssd=3"
