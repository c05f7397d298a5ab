"""Words mean what Docker makes of them (each was compared with `docker stack config`), and nodes know their places."""

import pytest

from cli.compose.problems import Problems
from cli.compose.scalars import as_text, resolve
from cli.compose.tree import YamlNode, parse_yaml
from covey.errors import InvalidArgument


@pytest.mark.parametrize(
    ("word", "stored"),
    [
        ("0440", "288"),
        ("0o10", "8"),
        ("08", "8"),
        ("0x1F", "31"),
        ("-0b11", "-3"),
        ("1_000", "1000"),
        ("1.50", "1.5"),
        ("1e3", "1000"),
        ("1234567.5", "1.2345675e+06"),
        ("100000000000000000000", "1e+20"),
        ("2030-1-2", "2030-01-02 00:00:00 +0000 UTC"),
        ("2001-12-14t21:59:43.10-05:00", "2001-12-14 21:59:43.1 -0500 -0500"),
        ("2030-02-30", "2030-02-30"),
        ("12:30", "12:30"),
        ("yes", "yes"),
        ("off", "off"),
        ("1.2.3", "1.2.3"),
        ("0x", "0x"),
        ("1e400", "1e400"),
        ("~", ""),
        ("TRUE", "true"),
    ],
)
def test_words_are_read_as_docker_reads_them(word: str, stored: str) -> None:
    assert as_text(resolve(word)) == stored


def parse(text: str) -> tuple[YamlNode, list[str]]:
    problems = Problems()
    tree = parse_yaml(text.encode(), "a.yml", problems)
    return tree, [str(each) for each in (*problems.errors, *problems.warnings)]


def plain(node: YamlNode) -> object:
    if isinstance(node.value, dict):
        return {key: plain(value) for key, value in node.value.items()}
    return [plain(item) for item in node.value] if isinstance(node.value, list) else node.value


def test_keys_of_the_map_win_over_merged_ones_and_earlier_maps_over_later() -> None:
    tree, problems = parse("a: &a {x: 1, y: 1}\nb: &b {x: 2, z: 2}\nc: {x: 0, <<: [*a, *b]}\nd: {'<<': 1}")
    assert plain(tree) == {
        "a": {"x": 1, "y": 1},
        "b": {"x": 2, "z": 2},
        "c": {"x": 0, "y": 1, "z": 2},
        "d": {"<<": 1},
    }
    assert not problems


def test_values_and_keys_have_their_places() -> None:
    tree, _ = parse("a:\n  b: [1,\n      x]\n")
    assert isinstance(tree.value, dict)
    a = tree.value["a"]
    assert str(a.keys["b"]) == "a.yml:2:3"
    assert isinstance(a.value, dict)
    assert isinstance(a.value["b"].value, list)
    assert str(a.value["b"].value[1].place) == "a.yml:3:7"


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("a: 1\na: 2", "a.yml:2:1: the key a appears twice, first at 1:1; remove one"),
        ("1: 2", "a.yml:1:1: the key 1 is not a string; put it in quotes"),
        ("a: {<<: 5}", "a.yml:1:9: <<: this needs a map"),
        ("a: !env 5", "a.yml:1:4: the tag !env has no effect"),
        ("a: \u201cx\u201d", "a.yml:1:4: the typographic quotes are a part of the value"),
    ],
)
def test_other_problems_are_collected(text: str, said: str) -> None:
    assert [each for each in parse(text)[1] if each.startswith(said)]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("a:\n\tb: 1", "a.yml:2:1: there is a tab in the indentation"),
        ("a:\n\u00a0 b: 1\n c: d: e", "a.yml:"),
        ('a: "x\u201d\nb: 1', "is a typographic quote"),
        ("a:\u00a0b\n  c: d", "a.yml:2:4: there is a no-break space"),
        ("a:\n  x-schedule: */5 * * * *  # often", 'put the schedule in quotes: "*/5 * * * *"'),
        ("a:\n  x-schedule: * * * * *", 'put the schedule in quotes: "* * * * *"'),
        ("a: {covey.schedule: @daily}", 'put the schedule in quotes: "@daily"'),
        ("a: *b", "a.yml:1:4: the alias *b has no anchor"),
        ("a: &a [*a]", "a.yml:1:8: the alias *a contains itself"),
        ("a: [1", "a.yml:"),
        ("- " * 100 + "a", "nested deeper than 64 levels"),
        ("[" * 5000, "nest"),
    ],
)
def test_what_is_no_yaml_is_refused_with_its_cause(text: str, said: str) -> None:
    with pytest.raises(InvalidArgument, match=said.replace("*", r"\*")):
        parse(text)


def test_aliases_cannot_multiply_without_a_limit() -> None:
    lines = ["a0: &a0 [x, x, x, x, x, x, x, x, x]"]
    lines += [f"a{n}: &a{n} [{', '.join([f'*a{n - 1}'] * 9)}]" for n in range(1, 30)]
    with pytest.raises(InvalidArgument, match="more than 1000000 values"):
        parse("\n".join(lines))
