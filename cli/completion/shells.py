"""Answers the completion scripts, and evens out how the shells split a line and insert a word."""

import io
import re
from contextlib import redirect_stderr

import click
from click.shell_completion import BashComplete, CompletionItem, FishComplete, ShellComplete, ZshComplete

from . import COMPLETION_VARIABLE
from .values import completing

_BASH_WORD_BREAK = re.compile(r"[:=@]+")


class _Shell(ShellComplete):
    replaces_flag = True  # in `--node=w`, and not only what follows the `=`

    def get_completions(self, args: list[str], incomplete: str) -> list[CompletionItem]:
        # Notes and errors about Docker's commands and flags would land in the middle of the line.
        try:
            with redirect_stderr(io.StringIO()):
                found = super().get_completions(args, incomplete)
        except click.ClickException:
            return []
        flag, equals, _ = incomplete.partition("=")
        prefix = flag + equals if self.replaces_flag and equals and flag.startswith("-") else ""
        return [
            CompletionItem(f"{prefix}{each.value}", help=self._description(each.help or ""))
            if each.type == "plain"
            else each
            for each in found
        ]

    def _description(self, text: str) -> str:
        return " ".join(text.split()).partition(". ")[0].removesuffix(".")


class _Bash(_Shell, BashComplete):
    replaces_flag = False

    def get_completion_args(self) -> tuple[list[str], str]:
        """Join what bash has split: it makes five words of `ssh://root@host`."""
        args, incomplete = super().get_completion_args()
        words, after_break = list[str](), False
        for piece in (*args, incomplete):
            is_break = _BASH_WORD_BREAK.fullmatch(piece) is not None
            if words and piece and (is_break or after_break):
                words[-1] += piece
            else:
                words.append(piece)
            after_break = is_break
        return words[:-1], words[-1]


class _Zsh(_Shell, ZshComplete):
    pass


class _Fish(_Shell, FishComplete):
    def _description(self, text: str) -> str:
        return super()._description(text).replace(",", "")  # the script would cut it at the first comma


SHELLS: dict[str, type[ShellComplete]] = {"bash": _Bash, "zsh": _Zsh, "fish": _Fish}


def completer(root: click.Command, shell: str) -> ShellComplete:
    """Return what writes the script for one of `SHELLS`, and answers it."""
    return SHELLS[shell](completing(root), {}, "covey", COMPLETION_VARIABLE)


def answer(root: click.Command, request: str) -> bool:
    """Print the answer to a request such as `bash_complete`. Returns False for other requests, which click answers."""
    shell, _, action = request.partition("_")
    if shell not in SHELLS or action != "complete":
        return False
    if lines := completer(root, shell).complete():
        click.echo(lines)
    return True
