"""The help of every command: whole summaries, headings for many options, and examples that parse."""

import re
import shlex
from collections.abc import Iterator
from copy import copy

import click
import pytest

from cli import option_headings
from cli.app import covey
from cli.help_layout import SectionedCommand, SectionedGroup, heading_words, matches, summary
from tests.compat.surface.commands import tree

MANY_OPTIONS = 10
COMMANDS = {"covey": covey, **dict(tree())}


def help_of(command: click.Command) -> str:
    """As in a terminal of 80 columns, of which click uses 78."""
    settings = {**covey.context_settings, **command.context_settings, "terminal_width": 78}
    return command.get_help(click.Context(command, info_name=command.name, **settings))


def options_of(command: click.Command) -> list[click.Option]:
    return [each for each in command.params if isinstance(each, click.Option) and not each.hidden]


def test_each_command_is_listed_with_a_whole_sentence_on_one_line() -> None:
    helps = {path: help_of(each) for path, each in COMMANDS.items() if isinstance(each, click.Group)}
    wrong = list[str]()
    for path, command in tree():
        group, _, name = path.rpartition(" ")
        line = re.search(rf"^  {name} +{re.escape(summary(command))}$", helps[group], re.MULTILINE)
        if not line or len(line[0]) > 80 or not re.search(r"[^.]\.$", line[0]):
            wrong.append(path)
    assert not wrong, "shorten the summary in its LazyCommand, or give the command a short_help"


def test_the_first_screen_has_the_commands_of_daily_work_as_they_are_typed() -> None:
    lines = help_of(covey).splitlines()
    assert next(line for line in lines if line.endswith(":")) == "Daily work:"
    start = lines.index("Daily work:") + 1
    end = lines.index("", start)
    names = [line.strip().partition("  ")[0] for line in lines[start:end]]
    assert len(names) == 12
    assert end < 24
    assert names[0] == "stack deploy"
    assert {"stack rollback", "service logs", "service why", "cluster status"} <= set(names)
    assert not [name for name in names if isinstance(COMMANDS[f"covey {name}"], click.Group)]
    assert max(map(len, lines)) <= 80


def test_a_long_summary_of_a_plugin_is_wrapped_and_a_hidden_one_stays_hidden() -> None:
    text = "Do " + "very " * 30 + "much."
    commands = [click.Command("long", help=text), click.Command("bare"), click.Command("secret", hidden=True)]
    shown = help_of(SectionedGroup("group", commands))
    assert " ".join(shown.split()).endswith(f"Commands: bare long {text}")
    assert max(map(len, shown.splitlines())) <= 80


@pytest.mark.parametrize(
    "path", [path for path, each in COMMANDS.items() if len(options_of(each)) >= MANY_OPTIONS]
)
def test_many_options_stand_under_headings_after_the_examples(path: str) -> None:
    command = COMMANDS[path]
    assert isinstance(command, SectionedCommand), (
        "add cls=SectionedCommand, and headings from option_headings.py"
    )
    patterns = " ".join(command.headings.values()).split()
    left = [
        each.opts
        for each in options_of(command)
        if not any(matches(p, heading_words(each)) for p in patterns)
    ]
    assert not left, "put these under a heading in cli/option_headings.py"
    shown = help_of(command)
    assert re.findall(r"^(\w.*):$", shown, re.MULTILINE)[:2] == ["Examples", option_headings.COMMON]
    for option in options_of(command):
        assert len(re.findall(rf"^  (-\S+, )*{option.opts[0]}[\s,]", shown, re.MULTILINE)) == 1, option.opts


def test_headings_name_only_options_that_exist() -> None:
    named, used = set[str](), set[str]()
    for command in COMMANDS.values():
        if isinstance(command, SectionedCommand):
            words = {word for each in options_of(command) for word in heading_words(each)}
            patterns = " ".join(command.headings.values()).split()
            named.update(patterns)
            used.update(each for each in patterns if matches(each, words))
    assert named == used


def examples_of(command: click.Command) -> Iterator[list[str]]:
    """The arguments of each call of `covey` in the examples, without the pipes and redirections around it."""
    for line in f"{command.help}\n{command.epilog or ''}".partition("Example")[2].splitlines():
        lexer = shlex.shlex(line.replace('"$(', "(").replace(')"', ")"), posix=True, punctuation_chars=True)
        lexer.whitespace_split = True
        words = [*lexer, ";"]
        for start in (place + 1 for place, word in enumerate(words) if word == "covey"):
            end = next(
                place for place in range(start, len(words)) if re.fullmatch(r"[();<>|&]+", words[place])
            )
            yield words[start:end]


def parse(words: list[str]) -> None:
    """Read a command line as `covey` does, but open no file, and accept a shortened token."""
    command: click.Command | None = covey
    context = None
    while command is not None:
        command = copy(command)
        command.params = [copy(each) for each in command.params]
        for each in command.params:
            if each.type.name in ("file", "filename", "path", "directory", "token") or each.metavar == "FILE":
                each.type = click.STRING
        context = command.make_context(command.name, list(words), context)
        if not isinstance(command, click.Group):
            return
        _, command, words = command.resolve_command(context, words[-len(context.args) - 1 :])


def test_every_command_has_examples_and_all_of_them_parse() -> None:
    wrong = list[str]()
    for path, command in COMMANDS.items():
        examples = list(examples_of(command))
        assert examples or isinstance(command, click.Group), f"{path} has no example"
        for words in examples:
            try:
                parse(words)
            except click.UsageError as error:
                wrong.append(f"{shlex.join(words)}: {error.format_message()}")
    assert not wrong


@pytest.mark.parametrize("path", ["covey", "covey stack", "covey stack deploy"])
def test_the_first_example_is_a_deploy(path: str) -> None:
    assert next(examples_of(COMMANDS[path]))[:2] == ["stack", "deploy"]


@pytest.mark.parametrize("line", ["service make", "service ls --no", "service create -p x img", "node rm"])
def test_a_wrong_example_would_be_noticed(line: str) -> None:
    with pytest.raises(click.UsageError):
        parse(line.split())
