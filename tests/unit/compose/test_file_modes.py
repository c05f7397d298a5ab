"""A file mode without its leading zero is decimal."""

import pytest

from tests.support.stacks.stack_files import load, refusals


def refusal(mode: str) -> str:
    text = f"services: {{web: {{image: a, secrets: [{{source: key, mode: {mode}}}]}}}}\nsecrets: {{key: {{content: a}}}}"
    return "".join(refusals(load(text)))


@pytest.mark.parametrize("mode", ["400", "440", "444", "500", "600", "644", "711", "755", "777", "1777"])
def test_a_missing_zero_is_refused(mode: str) -> None:
    assert f"gives the mode {int(mode):04o}; write 0{mode}" in refusal(mode)


@pytest.mark.parametrize(
    "mode", ["0400", "0o400", "'400'", "0620", "256", "288", "292", "420", "511", "1023"]
)
def test_octal_modes_and_the_decimal_ones_that_tools_write_pass(mode: str) -> None:
    assert not refusal(mode)
