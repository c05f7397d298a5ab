import pytest

from covey.errors import InvalidArgument
from covey.model.containers.signals import signal_number


@pytest.mark.parametrize(
    ("text", "number"),
    [
        ("", 15),
        ("SIGTERM", 15),
        ("quit", 3),
        ("9", 9),
        ("SIGRTMIN+3", 37),
        ("rtmin+3", 37),
        ("RTMAX-1", 63),
        ("SigRtMax", 64),
        (" sigint ", 2),
    ],
)
def test_signals_by_name_and_number(text: str, number: int) -> None:
    assert signal_number(text) == number


@pytest.mark.parametrize(
    "text", ["SIGNOPE", "0", "65", "-1", "RTMIN+99", "SIG_IGN", "RTMIN-1", "\u0661", "9999"]
)
def test_an_unknown_signal_is_refused(text: str) -> None:
    with pytest.raises(InvalidArgument, match="is not a signal; write one like"):
        signal_number(text)
