"""A file mode without its leading zero is decimal."""

import pytest

from tests.support.stacks.stack_files import load


def warnings(mode: str) -> str:
    text = f"services: {{web: {{image: a, secrets: [{{source: key, mode: {mode}}}]}}}}\nsecrets: {{key: {{content: a}}}}"
    return "".join(map(str, load(text).warnings))


@pytest.mark.parametrize("mode", ["400", "440", "444", "500", "600", "644", "711", "755", "777", "1777"])
def test_a_missing_zero_is_named(mode: str) -> None:
    assert f"gives the mode {int(mode):04o}; you may mean 0{mode}" in warnings(mode)


@pytest.mark.parametrize(
    "mode", ["0400", "0o400", "'400'", "0620", "256", "288", "292", "420", "511", "1023"]
)
def test_octal_modes_and_the_decimal_ones_that_tools_write_pass(mode: str) -> None:
    assert not warnings(mode)
