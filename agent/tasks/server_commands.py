"""Finds the database servers that a command would start, also through shells, launchers and entry point scripts.

Only a word in the place of a program counts: `pg_dump -U postgres` and `gosu postgres restic` start no server.
"""

import posixpath
import re
import shlex
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import groupby

from covey.derived.server_programs import database_of_program

_DEPTH_MAX = 5  # of shells and scripts within each other
_SHELLS = frozenset({"sh", "ash", "bash", "dash", "su"})
# Words that come before the program. Those of the second set are followed by the name of a user.
_LAUNCHERS = frozenset(
    """
    ! { catatonit chpst do dumb-init elif else env exec if ionice nice nohup numactl runuser set setpriv setsid sudo
    then time tini tini-static until while
    """.split()
)
_USER_LAUNCHERS = frozenset({"gosu", "s6-setuidgid", "setuidgid", "su-exec"})
_OPTIONS_WITH_VALUES = frozenset({"-n", "-u", "--regid", "--reuid", "--user"})
_ONLY_PRINTS = frozenset({"--help", "--version", "-V"})
_ALL_ARGUMENTS = ("$@", "${@}", "$*")
_ASSIGNMENT = re.compile(r"\w+=")
_COMMAND_OPTION = re.compile(r"-[a-z]*c[a-z]*")
_HERE_DOCUMENT = re.compile(r"<<-?\s*['\"]?(\w+)")
_CASE_LABEL = re.compile(r"(^|;;)[^()$;]*\)")

ReadScript = Callable[[str], str]
"""Returns the text of the shell script that a command's first word names; empty if it names none."""


def servers_of(
    command: Sequence[str], read: ReadScript, depth: int = 0
) -> Iterator[tuple[str, Sequence[str]]]:
    """Yield the title and the arguments of each server that a command may start."""
    words = _without_launchers(command)
    if not words or depth > _DEPTH_MAX:
        return
    name, args = posixpath.basename(words[0]), words[1:]
    if name.startswith("pg_ctl") and {"start", "restart"}.intersection(args):
        name = "postgres"
    if title := database_of_program(name):
        if not _ONLY_PRINTS.intersection(args):
            yield title, args
        return
    for each in _inner_commands(words, read):
        yield from servers_of(each, read, depth + 1)


def _inner_commands(words: Sequence[str], read: ReadScript) -> list[Sequence[str]]:
    """List what a shell or a script runs."""
    if posixpath.basename(words[0]) not in _SHELLS:
        return _script_commands(read(words[0]), words[1:])
    for index, word in enumerate(words[1:-1], 1):
        if _COMMAND_OPTION.fullmatch(word):
            return _script_commands(words[index + 1], words[index + 3 :])
    script = next((index for index, word in enumerate(words) if index and not word.startswith("-")), 0)
    return _script_commands(read(words[script]), words[script + 1 :]) if script else []


def _script_commands(text: str, args: Sequence[str]) -> list[Sequence[str]]:
    """List the commands of a script. An entry point that is given a program, and passes it on, runs only that."""
    commands = [_without_launchers(each) for each in _split(text)]
    has_program = args and not args[0].startswith("-") and not args[0].endswith(".conf")
    if has_program and any(each[0] in _ALL_ARGUMENTS for each in commands if each):
        return [args]
    return [
        [new for word in each for new in (args if word in _ALL_ARGUMENTS else (word,))] for each in commands
    ]


def _split(text: str) -> Iterator[list[str]]:
    """Split a script into simple commands, line by line. A line with an open quote is left out."""
    document_end = ""
    for line in text.replace("\\\n", " ").splitlines():
        if document_end:
            document_end = "" if line.strip() == document_end else document_end
            continue
        if document := _HERE_DOCUMENT.search(line):
            document_end = document[1]
        words = shlex.shlex(_CASE_LABEL.sub(";", line), posix=True, punctuation_chars=";&|")
        words.whitespace_split = True
        with suppress(ValueError):
            groups = groupby(list(words), key=lambda word: bool(word) and not word.strip(";&|"))
            yield from (list(group) for is_separator, group in groups if not is_separator)


def _without_launchers(words: Sequence[str]) -> Sequence[str]:
    index = 0
    while index < len(words):
        word, name = words[index], posixpath.basename(words[index])
        if name in _USER_LAUNCHERS or (index and word in _OPTIONS_WITH_VALUES):
            index += 2
        elif name in _LAUNCHERS or _ASSIGNMENT.match(word) or (index and word.startswith("-")):
            index += 1
        else:
            break
    return words[index:]
