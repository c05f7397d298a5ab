"""Turns the manual's example images and addresses into those of a dev cluster, and back."""

import re
import shlex
from collections.abc import Collection, Iterator, Mapping
from functools import cache

import click

from cli.app import covey
from devcluster.paths import OUTSIDE, ClusterPaths, address_of

REGISTRY = ClusterPaths().registry
NAMES = {
    "registry.example.com/": f"{REGISTRY}/demo/",  # web:1, web:2, tools:1 and redis:1
    "nginx:1.28": f"{REGISTRY}/demo/web:1",
    "nginx:1.29": f"{REGISTRY}/demo/web:2",
    "alpine:3": f"{REGISTRY}/demo/tools:1",
    "redis:8": f"{REGISTRY}/demo/redis:1",
    **{f"192.0.2.1{number}": address_of(f"m{number}") for number in range(1, 6)},
    **{f"192.0.2.2{number}": address_of(f"w{number}") for number in range(1, 6)},
    "203.0.113.9": address_of(OUTSIDE),
}

_OURS = (f"{REGISTRY}/", "$COVEY_DEV_REGISTRY/", "${COVEY_DEV_REGISTRY}/")
_NAMED = re.compile(
    r"""(?:\bimage"?: +|--image[ =]|\bFROM +(?:--\S+ +)*(?=\S+(?: +AS +\S+)? *$))["']?([^\s"',]+)""", re.M
)
_STARTS = re.compile(
    r"\b(?:covey|docker) +(?:-\S+ +(?:\S+ +)?)*(?:container +|image +)?(service +create|run|create|pull) +(.*)"
)
_PUBLIC = re.compile(r"\S*\b(?:(?:docker|ghcr|quay|gcr|k8s)\.io|letsencrypt\.org)\b\S*")


def replaced(text: str, names: Mapping[str, str]) -> str:
    """Replace whole names in one pass, the longest first."""
    if not names:
        return text
    ends = (re.escape(name) + (r"(?![\w-]|\.\w)" if name[-1].isalnum() else "") for name in names)
    pattern = "|".join(sorted(ends, key=len, reverse=True))
    return re.sub(rf"(?<![\w.])(?:{pattern})", lambda found: names[found[0]], text)


def restored(output: str, names: Mapping[str, str]) -> str:
    """Put the page's names into real output, and keep the columns of tables under their headings."""
    back = {real: name for name, real in names.items()}

    def cell(found: re.Match[str]) -> str:
        return (
            (replaced(found[1], back) + "  ").ljust(len(found[0])) if found[2] else replaced(found[1], back)
        )

    return re.sub(r"(\S+(?: \S+)*)( {2,})?", cell, output)


@cache
def _flags_with_values(*path: str) -> set[str]:
    command: click.Command | None = covey
    for name in path:
        assert isinstance(command, click.Group)
        command = command.get_command(click.Context(command), name)
    assert command is not None
    options = (each for each in command.params if isinstance(each, click.Option) and not each.is_flag)
    return {flag for option in options for flag in option.opts}


def _images(script: str) -> Iterator[str]:
    yield from _NAMED.findall(script)
    yield from _PUBLIC.findall(script)
    for verb, rest in _STARTS.findall(script.replace("\\\n", " ")):
        flags = _flags_with_values(*(verb.split() if verb.startswith("service") else ["run"]))
        words = shlex.shlex(rest, posix=True)
        words.whitespace_split = True
        for word in words:
            if word in flags:
                next(words)
            elif not word.startswith("-"):
                yield word.rstrip(");")
                break


def foreign_images(script: str, own: Collection[str] = ()) -> list[str]:
    """The images of a script for which a public registry would be asked."""
    known = {"scratch", *own, *re.findall(r"(?m)\bFROM .* AS +(\S+)", script)}
    return [image for image in _images(script) if image not in known and not image.startswith(_OURS)]
