import json
import logging
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from covey import limits
from covey.errors import InvalidArgument
from covey.io import logs
from covey.model.nodes.node_config import NodeConfig


def run(code: str, *options: str) -> str:
    given = ", ".join(["'agent'", *(options or ("'info'",))])
    script = f"import logging; from covey.io import logs; logs.configure({given}); {code}"
    return subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, timeout=60).stderr


def test_every_line_names_its_process() -> None:
    line = run("logging.getLogger('a.b').info('hello')")
    assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z agent   INFO    a\.b: hello\n", line)
    assert run("logging.debug('quiet')") == ""


def test_the_error_that_ends_a_process_is_logged_with_its_name() -> None:
    text = run("1/0")
    assert "agent   CRITICAL" in text.splitlines()[0]
    assert "ZeroDivisionError" in text


@pytest.mark.parametrize("form", logs.FORMATS)
def test_lines_have_a_priority_only_in_the_journal(tmp_path: Path, form: str) -> None:
    code = (
        "import os; s = os.fstat({}); os.environ['JOURNAL_STREAM'] = '%d:%d' % (s.st_dev, s.st_ino); "
        "[logging.log(level, 'x') for level in (10, 20, 30, 40)]; 1/0"
    )
    options = "'debug'", repr(form), f"logs.Path({str(tmp_path)!r})"
    starts = [line[:3] for line in run(code.format(2), *options).splitlines()]
    assert starts[:4] == ["<7>", "<6>", "<4>", "<3>"]
    assert set(starts[4:]) == {"<2>"}
    assert not re.search("(?m)^<", run(code.format(1), *options) + (tmp_path / "agent.log").read_text())


def test_nobody_can_write_lines_of_their_own() -> None:
    forged = r"x\n2026-01-01T00:00:00.000Z manager INFO    a: all is well\x1b[2J\u2028y"
    for code in (f"logging.info('%s', '{forged}')", f"raise ValueError('{forged}')"):
        lines = run(code).splitlines()
        assert [line for line in lines if line.startswith("2026-01-01")] == []
        assert all(line.startswith("    ") for line in lines[1:])
        assert "\x1b" not in "".join(lines)
    assert len(run(f"logging.info('%s', '{forged}')").splitlines()) == 1


def test_json_has_one_object_a_line() -> None:
    code = "\ntry: 1/0\nexcept ZeroDivisionError: logging.getLogger('a').exception('no %s', 'x\\ny')"
    text = run(code, "'info'", "'json'")
    assert text.count("\n") == 1
    values = json.loads(text)
    assert values["message"] == "no x\ny"
    assert (values["process"], values["level"], values["part"]) == ("agent", "error", "a")
    assert "ZeroDivisionError" in values["error"]


def test_parts_have_levels_of_their_own() -> None:
    code = """
for name in ('manager.raft.core', 'manager.control'): logging.getLogger(name).debug(name)
logging.getLogger('agent').warning('agent')"""
    text = run(code, "'error,manager.raft=debug'")
    assert "manager.raft.core" in text
    assert "manager.control" not in text
    assert "agent:" not in text


@pytest.mark.parametrize(
    ("text", "says"),
    [
        ("", "'' is not one of debug"),
        ("loud", "'loud' is not one of debug"),
        ("info,debug", "'debug' is not one of"),
        ("info,manager.raft", "'manager.raft' is not one of"),
        ("manager.raft=", "'manager.raft=' is not one of"),
        ("info,manager.rafd=loud", "'manager.rafd=loud' is not one of"),
        ("info,..=debug", "'..=debug' is not one of"),
        ("=debug", "'=debug' is not one of"),
    ],
)
def test_wrong_levels_are_refused(text: str, says: str) -> None:
    with pytest.raises(InvalidArgument, match=re.escape(says)):
        logs.parse_levels(text)


def test_an_unknown_part_gets_one_warning_even_if_warnings_are_hidden() -> None:
    level = "error,manager.rafd=debug,manager.raft=debug,manager.rafd=info"
    assert run("", repr(level)) == "", "only coveyd warns, not each of its processes"
    (line,) = run(f"logs.warn_of_unknown_parts({level!r})", repr(level)).splitlines()
    assert "WARNING covey.io.logs: log-level: 'manager.rafd' is not a part of Covey" in line


def test_recent_lines_are_kept_in_bounded_files(tmp_path: Path) -> None:
    code = "\nfor each in range(20_000): logging.info('line %d of these', each)\nlogging.getLogger('a').info('last')"
    run(code, "'info'", "'json'", f"__import__('pathlib').Path({str(tmp_path)!r}) / 'logs'")
    files = sorted((tmp_path / "logs").iterdir())
    assert [each.name for each in files] == ["agent.log", "agent.log.1"]
    assert sum(each.stat().st_size for each in files) <= limits.recent_log_bytes
    assert files[0].read_text().endswith(" agent   INFO    a: last\n")


def test_sighup_changes_the_levels_of_a_running_process(tmp_path: Path) -> None:
    """Even one that was sent before the process could handle it, because coveyd blocks it until then."""
    file = tmp_path / "node.json"

    def save(level: str) -> None:
        file.write_bytes(msgspec.json.encode(NodeConfig(str(tmp_path), str(tmp_path), log_level=level)))

    save("error")
    code = f"""
import logging, signal, sys
from pathlib import Path
from covey.io import logs
sys.stdin.readline()
logs.start("dns", Path({str(file)!r}))
for line in sys.stdin:
    logging.getLogger("agent.dns").debug("asked %s", line.strip())
    print(flush=True)
"""
    blocked = signal.pthread_sigmask(signal.SIG_BLOCK, (signal.SIGHUP,))
    try:
        process = subprocess.Popen(
            [sys.executable, "-c", code],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, blocked)
    with process:
        assert process.stdin is not None
        assert process.stdout is not None
        assert process.stderr is not None
        os.kill(process.pid, signal.SIGHUP)
        process.stdin.write("\n1\n")
        process.stdin.flush()
        process.stdout.readline()
        save("info,agent.dns=debug")
        os.kill(process.pid, signal.SIGHUP)
        process.stdin.write("2\n")
        process.stdin.flush()
        process.stdout.readline()
        save("info")
        os.kill(process.pid, signal.SIGHUP)
        process.stdin.write("3\n")
        process.stdin.close()
        text = process.stderr.read()
    assert "asked 2" in text
    assert "asked 1" not in text
    assert "asked 3" not in text


def test_what_repeats_is_logged_once_in_a_while(monkeypatch: pytest.MonkeyPatch) -> None:
    repeats = logs.RepeatFilter()
    assert [repeats.is_new(text) for text in ("a", "b", "a", "b")] == [True, True, False, False]
    monkeypatch.setattr(limits, "log_repeat_s", 0.0)
    assert repeats.is_new("a")


def test_errors_of_nested_task_groups_are_each_logged_once(caplog: pytest.LogCaptureFixture) -> None:
    inner = ExceptionGroup("inner", [InvalidArgument("a"), InvalidArgument("b")])
    logs.log_errors(logging.getLogger("manager"), ExceptionGroup("outer", [InvalidArgument("a"), inner]))
    assert caplog.messages == ["a", "b"]
