"""The options of the log drivers that send to collectors: what they mean, and which are refused."""

import re
import warnings

import pytest

from covey.errors import InvalidArgument
from covey.model.logs.log_drivers import check_log, collector_address, with_node_default
from covey.model.specs import LogConfig
from covey.validation.containers import log_doubts, log_file_doubts
from tests.support.agents.forwarded_log import TASK, origin


@pytest.mark.parametrize(
    ("driver", "written", "meant"),
    [
        ("syslog", "", "unixgram:///dev/log"),
        ("syslog", "udp://logs.example.com", "udp://logs.example.com:514"),
        ("syslog", "tcp+tls://[2001:db8::7]:6514", "tcp+tls://[2001:db8::7]:6514"),
        ("fluentd", "", "tcp://127.0.0.1:24224"),
        ("fluentd", "my_fluentd:1", "tcp://my_fluentd:1"),
        ("fluentd", "unix:///run/f.sock", "unix:///run/f.sock"),
        ("gelf", "udp://:12201", "udp://127.0.0.1:12201"),
    ],
)
def test_addresses(driver: str, written: str, meant: str) -> None:
    assert str(collector_address(LogConfig(driver, {f"{driver}-address": written}))) == meant


@pytest.mark.parametrize(
    ("driver", "options", "says"),
    [
        (
            "syslog",
            {"syslog-adress": "x"},
            "not an option of syslog; leave it out, or use one of syslog-address,",
        ),
        ("journald", {"journald-address": "x"}, "'journald-address' is not an option of journald"),
        ("gelf", {}, "gelf needs gelf-address; add gelf-address=udp://"),
        *(
            ("gelf", {"gelf-address": each}, "is not an address; write it like udp://192.0.2.7:12201")
            for each in (
                "udp://a",
                "a:1",
                "tcp://a:0",
                "udp://a:70000",
                "udp://u@a:1",
                "udp://a:1/b",
                "udp://a..b:1",
            )
        ),
        ("syslog", {"syslog-address": "unix://log"}, "is not an address"),
        ("syslog", {"syslog-address": "tcp://a\n:1"}, "is not an address"),
        (
            "syslog",
            {"syslog-facility": "24"},
            "syslog-facility: '24' is not valid; use a name such as daemon",
        ),
        ("syslog", {"syslog-format": "json"}, "use rfc3164, rfc5424 or rfc5424micro"),
        ("syslog", {"syslog-tls-ca-cert": "ca.pem"}, "the absolute path"),
        ("syslog", {"syslog-tls-key": "/key.pem"}, "give both or none"),
        ("syslog", {"syslog-address": "tcp://a", "syslog-tls-ca-cert": "/ca"}, "or use tcp+tls://"),
        ("fluentd", {"fluentd-async": "yes"}, "use true or false"),
        ("fluentd", {"fluentd-retry-wait": "5"}, "a duration such as"),
        ("journald", {"tag": "{{.Name"}, "log-opt tag: template '{{.Name'"),
        ("journald", {"tag": "{{.Service}}"}, "there is no .Service; use one of .ID, .FullID, .Name"),
        ("journald", {"env-regex": "("}, "'(' is not a regular expression"),
        ("journald", {"env-regex": "(?a)(?u)x"}, "is not a regular expression"),
        ("journald", {"cache-disabled": "true"}, "use cache-max-size to keep less"),
        ("journald", {"cache-max-file": "0"}, "not a number from 1 to 100"),
        ("", {"gelf-address": "udp://a:1"}, "leave it out, or name the driver that has it"),
    ],
)
def test_bad_options_are_refused_with_the_remedy(driver: str, options: dict[str, str], says: str) -> None:
    with pytest.raises(InvalidArgument, match=re.escape(says)):
        check_log(LogConfig(driver, options))


@pytest.mark.parametrize(
    ("tag", "made"),
    [
        ("", TASK[:12]),
        ("{{.ImageName}}/{{.Name}}/{{.ImageID}}", f"team/web:1/web.1.{TASK}/ffffffffffff"),
        ('{{index (split .Name ".") 1}} {{index .ContainerLabels "team"}}', "1 shop"),
        ("{{(.ExtraAttributes nil).STAGE}}", "test"),
    ],
)
def test_tags(tag: str, made: str) -> None:
    assert origin("journald", {"tag": tag, "env": "STAGE"}, {"team": "shop"}).tag == made


def test_only_the_chosen_labels_and_variables_are_sent() -> None:
    options = {"labels": "a,missing", "labels-regex": "^x", "env-regex": "TAG"}
    found = origin("journald", options, {"a": "1", "b": "2", "xy": "3"})
    assert found.attributes == {"a": "1", "xy": "3", "STAGE": "test"}


def test_the_default_of_the_node_counts_unless_the_service_has_another_driver() -> None:
    node = LogConfig("syslog", {"tag": "node", "syslog-facility": "local0"})
    assert with_node_default(None, node) == node
    assert with_node_default(LogConfig("", {"max-file": "1"}), node).options == {
        **node.options,
        "max-file": "1",
    }
    assert with_node_default(LogConfig("syslog", {"tag": "own"}), node).options == {
        **node.options,
        "tag": "own",
    }
    assert with_node_default(LogConfig("json-file"), node) == LogConfig("json-file")


NAMES = ("APP_NAME", "APP_SECRET", "SECRET_KEY", "TEAM", "a[", "Ünicode", "line\nend")


@pytest.mark.parametrize(
    "pattern",
    [
        *("^(APP|TEAM)", "(?i)secret", r"KEY\Z", r"\\Z", "^[A-Z]{,4}$", "[[a]", "Ü", "^.nicode", "(?P<a>M)E"),
        *("^(?!SECRET_)", "^(?!.*(SECRET|KEY)).*$", "^(?!APP_S|SEC)(APP|SEC)"),
    ],
)
def test_a_pattern_chooses_what_it_chose_in_pythons_syntax(pattern: str) -> None:
    log = LogConfig("journald", {"labels-regex": pattern})
    check_log(log)
    assert not list(log_doubts(log))
    with warnings.catch_warnings(action="ignore"):
        chosen = {name for name in NAMES if re.search(pattern, name)}
    assert set(origin("journald", log.options, dict.fromkeys(NAMES, "")).attributes) == chosen


@pytest.mark.parametrize("pattern", ["^[[:alpha:]]+$", r"^\pL+$", r"^\QTEAM\E\z"])
def test_what_only_re2_reads_is_a_pattern(pattern: str) -> None:
    log = LogConfig("journald", {"labels-regex": pattern})
    check_log(log)
    assert not list(log_doubts(log))
    assert set(origin("journald", log.options, {"TEAM": "", "A_1": ""}).attributes) == {"TEAM"}


@pytest.mark.timeout(20)  # with backtracking it never ends
def test_a_pattern_takes_linear_time() -> None:
    labels = {"A" * 5_000: "1", "A_B_TAG": "2"}
    assert origin("journald", {"labels-regex": "^([A-Z]+_?)+_TAG$"}, labels).attributes == {"A_B_TAG": "2"}


@pytest.mark.parametrize("pattern", [r"(A+)+\1", "(?<!X)A", "^(?!B)C|A", "(.?){1000}" * 3])
def test_a_pattern_that_needs_more_stays_valid_and_chooses_nothing_with_a_warning(pattern: str) -> None:
    log = LogConfig("journald", {"labels": "b", "labels-regex": pattern})
    check_log(log)
    (doubt,) = log_doubts(log)
    assert doubt.startswith("labels-regex matches nothing")
    assert origin("journald", log.options, {"AA": "1", "b": "2"}).attributes == {"b": "2"}


def test_more_files_than_the_maximum_are_warned_of() -> None:
    (doubt,) = log_doubts(LogConfig(options={"max-file": "0000000019999"}))
    assert "so 100 files are kept" in doubt


@pytest.mark.parametrize("driver", ["", "json-file", "local"])
def test_dockers_options_of_log_files(driver: str) -> None:
    log = LogConfig(
        driver, {"tag": "{{.Name}}", "labels": "a", "env": "B", "compress": "true", "mode": "non-blocking"}
    )
    check_log(log)
    assert len(list(log_file_doubts(log))) == 3
    assert not list(log_file_doubts(LogConfig(driver, {"compress": "false", "mode": "blocking"})))
    for option in ("tag", "compress", "mode"):
        with pytest.raises(InvalidArgument, match=f"log-opt {option}"):
            check_log(LogConfig(driver, {option: "{{"}))
