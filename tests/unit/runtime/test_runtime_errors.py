"""Error messages of OCI runtimes, as people see them."""

import pytest

from agent.runtime.oci.runtime_errors import (
    error_message,
    is_bad_directory,
    is_go_crash,
    is_missing_program,
    is_process_limit,
)

MISSING = (
    'time="2024-05-01T10:00:00Z" level=error msg="exec failed: unable to start container process: '
    'exec: \\"/bin/sh\\": stat /bin/sh: no such file or directory"'
)


@pytest.mark.parametrize(
    ("line", "message", "missing"),
    [
        (MISSING, 'exec: "/bin/sh": stat /bin/sh: no such file or directory', True),
        (r'time="x" level=error msg="a \\ \" b" more="c"', 'a \\ " b', False),
        ("executable file `ask` not found in $PATH: No such file or directory", None, True),
        ('time="x" level=error msg="runc create failed: no space left"', "no space left", False),
        ('cut short: msg="abc', None, False),
        ("", None, False),
    ],
)
def test_the_message_without_time_and_quotes(line: str, message: str | None, missing: bool) -> None:
    assert error_message(line) == (line if message is None else message)
    assert is_missing_program(error_message(line)) is missing


@pytest.mark.parametrize(
    "line",
    [
        'time="x" level=error msg="exec failed: unable to start container process: chdir to cwd (\\"/nope\\") failed"',
        "chdir to `/nope`: No such file or directory",
        "\x1b[1;31m2026-01-02T04:32:31.326234Z: chdir `/nope`: No such file or directory\x1b[0m",
    ],
    ids=["runc", "crun 1.27", "crun 1.8 on a terminal"],
)
def test_a_bad_working_directory_is_told_from_a_missing_program(line: str) -> None:
    assert is_bad_directory(error_message(line))
    assert error_message(line).isprintable()
    assert not is_bad_directory("executable file `chdir` not found in $PATH: No such file or directory")


def test_errors_about_a_process_limit_are_recognized() -> None:
    dump = "runtime/cgo: pthread_create failed: Resource temporarily unavailable\nSIGABRT: abort\nPC=0x7f"
    assert is_process_limit(dump)
    assert is_go_crash(dump)
    assert not is_go_crash("sh: can't fork: Resource temporarily unavailable")
    assert not is_process_limit(MISSING)
