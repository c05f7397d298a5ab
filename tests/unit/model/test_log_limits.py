"""What the log options of a service mean, and which ones are refused."""

import pytest

from covey.errors import InvalidArgument
from covey.model.logs.log_limits import LogLimits, log_limits
from covey.model.specs import LogConfig


@pytest.mark.parametrize(
    ("log", "meant"),
    [
        (None, LogLimits(10 << 20, 3)),
        (LogConfig("local"), LogLimits(10 << 20, 3)),
        (LogConfig("", {"max-size": "50m"}), LogLimits(50 << 20, 3)),
        (LogConfig("json-file", {"max-size": "200K", "max-file": "1"}), LogLimits(200 << 10, 1)),
        (LogConfig("none"), LogLimits(files=0)),
        (LogConfig("syslog", {"cache-max-size": "1m", "max-file": "5", "tag": "x"}), LogLimits(1 << 20, 5)),
    ],
)
def test_log_limits(log: LogConfig | None, meant: LogLimits) -> None:
    assert log_limits(log) == meant


@pytest.mark.parametrize(
    ("log", "says"),
    [
        (
            LogConfig("splunk"),
            "'splunk' is not supported; use one of json-file, .*, or let a log collector read",
        ),
        (LogConfig("none", {"max-size": "1m"}), "'max-size' is not supported: none has no options"),
        (
            LogConfig("local", {"tags": "x"}),
            "'tags' is not supported: local has only max-size, max-file, tag",
        ),
        (LogConfig("", {"max-size": "-1"}), "log-opt max-size: '-1' is not a size"),
        (LogConfig("", {"max-size": "1k"}), "'1k' is below the minimum of 64k"),
        (LogConfig("", {"max-file": "0"}), "'0' is not a number from 1 to 100"),
        (LogConfig("", {"max-file": "9" * 5000}), "from 1 to 100"),
    ],
)
def test_unknown_log_options_are_refused(log: LogConfig, says: str) -> None:
    with pytest.raises(InvalidArgument, match=says):
        log_limits(log)
