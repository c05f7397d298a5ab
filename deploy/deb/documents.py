"""Writes the documents of the Debian package that code knows best: `documents.py TREE`, with the package's Python."""

import gzip
import re
import sys
import textwrap
from collections.abc import Iterator
from importlib.metadata import Distribution, distributions
from pathlib import Path

import click
import msgspec

from cli.app import covey
from cli.help_layout import command_sections, option_sections, summary
from covey.version import VERSION
from node.__main__ import main as coveyd
from node.settings import DEFAULT_FILE, DaemonSettings, setting_flags

DOCS = "/usr/share/doc/covey"
_LICENCE_FILE = re.compile(r"(licen[cs]e|copying|notice|authors).*", re.IGNORECASE)


def copyright_text() -> str:
    """What is known of Covey's terms, and those of each bundled project in its own words."""
    bundled = sorted((each for each in distributions() if each.name != "covey"), key=lambda d: d.name.lower())
    lines = [
        "Covey's source states no copyright holder and no licence, and this package grants none.",
        "",
        "The package bundles these Python projects in /usr/lib/covey. Their notices follow the list.",
        "",
        *(f"  {each.name} {each.version}: {_licence(each)}" for each in bundled),
    ]
    for each in bundled:
        for file in each.files or ():
            if _LICENCE_FILE.fullmatch(file.name) and file.suffix not in (".py", ".pyc"):
                lines += ["", "=" * 79, f"{each.name} {each.version}: {file}", "=" * 79, ""]
                lines.append(file.read_binary().decode(errors="replace").replace("\r", "").strip())
    return "\n".join(lines) + "\n"


def _licence(project: Distribution) -> str:
    """The name of the licence, from the one of three fields that has it."""
    fields = project.metadata
    classifiers = fields.get_all("Classifier") or []
    named = [each.rpartition(" :: ")[2] for each in classifiers if each.startswith("License ::")]
    short = [each for each in fields.get_all("License") or [] if "\n" not in each]
    return ", ".join(fields.get_all("License-Expression") or short or named) or "see its notice"


def example_settings() -> str:
    """All settings with their defaults, as comments."""
    lines = [
        "# The settings of coveyd, with their defaults. To change one, copy this file, and remove its #:",
        f"#     install -D -m 600 {DOCS}/examples/coveyd.toml {DEFAULT_FILE}",
    ]
    for field, flag in zip(msgspec.structs.fields(DaemonSettings), setting_flags(), strict=True):
        lines += ["", *textwrap.wrap(flag.help or "", 100, initial_indent="# ", subsequent_indent="# ")]
        lines.append(f"#{field.encode_name} = {msgspec.json.encode(field.default).decode()}")
    return "\n".join(lines) + "\n"


def manual_pages(context: click.Context, section: int) -> Iterator[tuple[str, str]]:
    """The name and the text of the page of a command, and of each command below it."""
    command, name = context.command, context.command_path.replace(" ", "-")
    below = dict[str, click.Command]()
    if isinstance(command, click.Group):
        found = {each: command.get_command(context, each) for each in command.list_commands(context)}
        below = {each: child for each, child in found.items() if child and not child.hidden}
    lines = [f'.TH {name.upper()} {section} "" "Covey {VERSION}"', ".nh", ".ad l"]
    lines += [".SH NAME", f"{name} \\- {_roff(summary(command))}", ".SH SYNOPSIS"]
    lines += [_roff(" ".join([context.command_path, *command.collect_usage_pieces(context)]))]
    lines += [".SH DESCRIPTION", *_paragraphs(command.help), *_paragraphs(command.epilog), ".SH OPTIONS"]
    for heading, rows in option_sections(context).items():
        lines += [] if heading == "Options" else [f".SS {_roff(heading)}"]
        for flags, text in rows:
            lines += [".TP", f"\\fB{_roff(flags)}\\fR", _roff(text)]
    lines += [".SH COMMANDS"] if below else []
    for heading, rows in command_sections(context).items():
        lines += [] if heading == "Commands" else [f".SS {_roff(heading)}"]
        for each, text in rows:
            lines += [".TP", f".BR {name}-{each} ({section})", _roff(text)]
    lines += [".SH SEE ALSO", ".BR covey (1),", ".BR coveyd (8),", f"{DOCS}/docs/index.md"]
    yield name, "\n".join(lines) + "\n"
    for each, child in below.items():
        yield from manual_pages(click.Context(child, context, each), section)


def _paragraphs(text: str | None) -> Iterator[str]:
    for paragraph in filter(None, (text or "").strip().split("\n\n")):
        if "\b\n" in paragraph:  # click's mark for lines that stay as they are
            yield from (".PP", ".nf", *map(_roff, paragraph.partition("\b\n")[2].splitlines()), ".fi")
        else:
            yield from (".PP", _roff(" ".join(paragraph.split())))


def _roff(line: str) -> str:
    escapes = {"\\": "\\e", "-": "\\-", "'": "\\(aq", "`": "\\(ga"}
    return "\\&" + "".join(escapes.get(c, c if c.isascii() else f"\\[u{ord(c):04X}]") for c in line)


def main(tree: Path) -> None:
    """Write all of them into the files of a package."""
    docs = tree / DOCS.lstrip("/")
    (docs / "copyright").write_text(copyright_text())
    (docs / "examples/coveyd.toml").write_text(example_settings())
    for program, command, section in (("covey", covey, 1), ("coveyd", coveyd, 8)):
        folder = tree / f"usr/share/man/man{section}"
        folder.mkdir(parents=True)
        context = click.Context(command, info_name=program, **command.context_settings)
        for name, text in manual_pages(context, section):
            (folder / f"{name}.{section}.gz").write_bytes(gzip.compress(text.encode(), 9, mtime=0))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
