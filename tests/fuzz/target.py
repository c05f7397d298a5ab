"""A target of fuzzing: a parser behind a function of bytes. Each `test_NAME.py` here has one, as `TARGET`."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from importlib import import_module
from pathlib import Path

NAMES = sorted(path.stem.removeprefix("test_") for path in Path(__file__).parent.glob("test_*.py"))


@dataclass(frozen=True)
class Target:
    """`parse` also asserts what must hold of its result. Any error but the `refusals` is a fault.

    `words` are pieces of the format, which the fuzzer inserts.
    """

    parse: Callable[[bytes], object]
    refusals: tuple[type[Exception], ...]
    seeds: Callable[[], Iterable[bytes]]
    words: tuple[bytes, ...] = ()

    def accepts(self, data: bytes) -> bool:
        try:
            self.parse(data)
        except self.refusals:
            return False
        return True


def load(name: str) -> Target:
    return import_module(f"tests.fuzz.test_{name}").TARGET


def as_text(data: bytes) -> str:
    """As Python reads the arguments of a command."""
    return data.decode(errors="surrogateescape")
