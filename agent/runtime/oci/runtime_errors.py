"""Reads the error messages of OCI runtimes."""

import re

_LOGGED = re.compile(r'\bmsg="((?:[^"\\]|\\.)*)"')
_OF_FIRST_PROCESS = re.compile(r'\blevel=fatal msg="nsexec[^:"]*: ([^"]*)"')
_ON_TERMINAL = re.compile(r"\x1b\[[\d;]*m(?:\d{4}-\S+Z: )?")  # crun's colour, and the time
_FAILED = (
    "runc create failed: ",
    "exec failed: ",
    "unable to start container process: ",
    "container_linux.go: ",
)
ENDED_BEFORE_START = "cannot start a container that has stopped"
"""What runc says if the first process of a created container has ended."""
_MISSING = ("no such file or directory", "executable file not found", "not found in $path")


def error_message(line: str) -> str:
    """The message in a line of a runtime's log (`time="..." level=error msg="..."`), or the line itself.

    The time is left out, so that the same error always has the same text.
    """
    logged = _LOGGED.search(line)
    text = re.sub(r"\\(.)", r"\1", logged[1]) if logged else _ON_TERMINAL.sub("", line)
    for prefix in _FAILED:
        text = text.removeprefix(prefix)
    return text


def early_cause(output: str) -> str:
    """Why runc's child has died while it entered the namespaces, if it has. runc's last line does not say."""
    return found[1] if (found := _OF_FIRST_PROCESS.search(output)) else ""


def is_missing_program(text: str) -> bool:
    """Whether the error says that a program is not in the container."""
    return any(phrase in text.lower() for phrase in _MISSING)


def is_about_program(text: str) -> bool:
    """Whether an error in creating a container is about the program of its command."""
    return any(phrase in text.lower() for phrase in ("exec:", "executable", "is not a regular file"))


def is_bad_directory(text: str) -> bool:
    """Whether the error says that a command's working directory cannot be used."""
    return text.startswith("chdir") or "chdir to cwd" in text  # crun, runc


def has_ended_before_start(text: str) -> bool:
    """Whether a created container cannot be started because its first process has ended."""
    return ENDED_BEFORE_START in text.lower()


def is_process_limit(text: str) -> bool:
    """Whether no process or thread could be created: at a limit, fork(2) and clone(2) fail with EAGAIN."""
    return "resource temporarily unavailable" in text.lower()


def is_go_crash(output: str) -> bool:
    """Whether this is the dump that a Go program (such as runc) writes when it cannot create a thread and crashes."""
    return output.startswith(
        ("runtime/cgo: pthread_create failed", "runtime: failed to create new OS thread")
    )
