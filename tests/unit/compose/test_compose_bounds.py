"""Files that would take too much time or memory get one short error."""

import pytest

from covey import limits
from tests.support.stacks.stack_files import problems

WEB = "services: {web: {image: web}}"
CHAIN = ["s0: {image: a}", *(f"s{n}: {{extends: s{n - 1}}}" for n in range(1, 600))]
LARGE = "A=" + "x" * limits.text_file_bytes_max


def services(entries: list[str]) -> str:
    return f"services: {{{', '.join(entries)}}}"


def including(count: int, times: int) -> dict[str, str]:
    files = {f"f{n}": f"include: [{', '.join([f'f{n + 1}'] * times)}]" for n in range(count)}
    return {**files, f"f{count}": WEB}


def many(prefix: str) -> str:
    return services([f"{prefix}{n}: " for n in range(limits.stack_services_max // 2 + 1)])


BAD: dict[str, tuple[str, dict[str, str], str]] = {
    "a chain of extends": (services(CHAIN), {}, "more than 100 services extend each other"),
    "a chain of extends, backwards": (services(CHAIN[::-1]), {}, "more than 100 services extend each other"),
    "a large base": (
        services([f"a: {{command: [{'a,' * 2000}]}}", *(f"s{n}: {{extends: a}}" for n in range(600))]),
        {},
        "more than 1000000 values",
    ),
    "a chain of includes": ("include: f0", including(150, 1), "more than 100 files include each other"),
    "includes that double": ("include: f0", including(22, 2), "included more than 1000 times"),
    "services of two files": ("include: [a, b]", {"a": many("a"), "b": many("b")}, "the maximum is 10000"),
    "a variable that doubles": (WEB, {"env": "A=x\n" + "A=$A$A\n" * 32}, "A: variables fill in more than"),
    "a variable that is used often": (
        f"services: {{web: {{image: web, command: [{'$A,' * 1000}]}}}}",
        {"env": LARGE[:100_000]},
        "variables fill in more than",
    ),
    "a large .env": (WEB, {"env": LARGE}, ".env is larger than 1048576 bytes"),
    "a large env_file": (
        "services: {web: {image: web, env_file: e}}",
        {"e": LARGE},
        "larger than 1048576 bytes",
    ),
}


@pytest.mark.parametrize("name", BAD)
def test_too_much_is_refused_in_one_line(name: str) -> None:
    text, files, said = BAD[name]
    (problem,) = problems(text, shell={}, **files)
    assert said in problem
    assert len(problem) < 200
