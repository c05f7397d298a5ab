"""Tests Go templates. The expected texts are those of Docker's client 28.2, and the installed client is asked too."""

import os
import subprocess
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from covey.errors import InvalidArgument
from covey.gotemplate import Fields, parse

CONTEXT = Fields(
    Current=True,
    Description="Current DOCKER_HOST based configuration",
    DockerEndpoint="unix:///var/run/docker.sock",
    Error="",
    Name="default",
)
"""What `docker context ls` lists on a host without any other context."""

SAME = {
    "{{.Name}}": "default",
    "{{ .Name }} {{.Current}}": "default true",
    "{{$.Name}}": "default",
    r"a\t{{.Name}}\nb": "a\tdefault\nb",
    r'{{"a\tb"}}{{`a\tb`}}': "a\tba\tb",
    'x {{- "a" -}} y': "xay",
    "{{/* c */}}x{{- /* c */ -}} x": "xx",
    "a}}b": "a}}b",
    '{{json "<a>&"}}{{json (split "a,b" ",")}}{{json 1.5}}': '"<a>&"["a","b"]1.5',
    '{{upper "ab"}} {{lower "AB"}} {{title "hello wORLD-x y_z"}}': "AB ab Hello WORLD-X Y_z",
    '{{split "a,b" ","}} {{join (split "a,b" ",") "-"}}': "[a b] a-b",
    '{{truncate "abcdef" 3}}|{{truncate "a" 3}}|{{pad "ab" 2 3}}|{{pad "" 2 3}}': "abc|a|  ab   |",
    '{{slice "abcdef" 1 3}}|{{slice "abc" 1}}|{{len "äb"}}': "bc|bc|3",
    '{{index (split "a,b" ",") 1}} {{len (split "a,b" ",")}}': "b 2",
    '{{html "<a>\'"}} {{urlquery "a b/ä"}}': "&lt;a&gt;&#39; a+b%2F%C3%A4",
    '{{"a" | printf "%s-%s" "b"}} {{ .Name | len | printf "%d" }} {{.Name|upper}}': "b-a 7 DEFAULT",
    '{{printf "%05d|%-8s|%q|%v|%6.2f|%x|%t" 42 "ab" "x" true 1.5 255 true}}': '00042|ab      |"x"|true|  1.50|ff|true',
    '{{printf "%d%%" 5}}{{printf "%v" (split "a,b" ",")}}{{printf "%.3s|%5v|%-5v|" "abcdef" 1 2}}': (
        "5%[a b]abc|    1|2    |"
    ),
    '{{printf "%x %X %o %b %e %g %.1f %+d" "ab" 255 8 5 1.5 2.5 2.25 5}}': "6162 FF 10 101 1.500000e+00 2.5 2.2 +5",
    '{{print 1 2 "a" "b" 3}}|{{println "a" 1 2 true "b"}}': "1 2ab3|a 1 2 true b\n",
    "{{1.5}} {{1e20}} {{1e-5}} {{0x10}} {{1_000}} {{017}} {{-3}} {{100.0}} {{1e6}}": (
        "1.5 1e+20 1e-05 16 1000 15 -3 100 1e+06"
    ),
    '{{eq "a" "b" "a"}} {{ne 1 1}} {{lt 1 2}} {{le 1 1}} {{gt 2.5 1.5}} {{ge "a" "b"}}': (
        "true false true true true false"
    ),
    '{{and 1 0 2}} {{or 0 "" "z"}} {{not 0}} {{and "" (index "" 9)}}': "0 z true ",
    '{{if eq "default" .Name}}Y{{else}}N{{end}}{{if not .Current}}e{{else if .Name}}n{{else}}o{{end}}': "Yn",
    '{{with .Name}}{{.}}{{end}}{{with ""}}x{{else}}none{{end}}': "defaultnone",
    '{{range $i, $e := split "a,b,c" ","}}{{if $i}},{{end}}{{$e}}{{end}}': "a,b,c",
    '{{range split "a,b,c" ","}}{{if eq . "b"}}{{continue}}{{end}}[{{.}}]{{end}}': "[a][c]",
    '{{range split "a,b,c" ","}}{{if eq . "b"}}{{break}}{{end}}[{{.}}]{{end}}': "[a]",
    '{{$x := "a"}}{{if true}}{{$x = "b"}}{{end}}{{$x}}{{if true}}{{$x := "c"}}{{$x}}{{end}}{{$x}}': "bcb",
}


NOT_IN_OLDER_CLIENTS = {  # they have other fields, and no `else with`
    "{{with .Error}}x{{else with .Name}}{{.}}{{end}}": "default",
    "{{and .Error .Error.x}}": "",
    "{{json .}}": '{"Current":true,"Description":"Current DOCKER_HOST based configuration",'
    '"DockerEndpoint":"unix:///var/run/docker.sock","Error":"","Name":"default"}',
}


@pytest.mark.parametrize(("text", "expected"), (SAME | NOT_IN_OLDER_CLIENTS).items())
def test_templates_give_what_dockers_client_gives(text: str, expected: str) -> None:
    assert parse(text, backslashes=True).render(CONTEXT) == expected


@pytest.mark.programs
def test_dockers_client_still_gives_the_same(tmp_path: Path) -> None:
    endpoint = f"unix://{tmp_path}/none.sock"  # so that it never asks a daemon of this host
    environment = {**os.environ, "DOCKER_CONFIG": str(tmp_path), "DOCKER_HOST": endpoint}
    for text, expected in SAME.items():
        command = ["docker", "context", "ls", "--format", text]
        answer = subprocess.run(
            command, env=environment, capture_output=True, text=True, timeout=60, check=True
        )
        assert answer.stdout == expected.replace(CONTEXT["DockerEndpoint"], endpoint) + "\n", text


@pytest.mark.parametrize(
    ("text", "says"),
    [
        ("ab {{.Nme}}", "character 6: there is no .Nme; use one of .Current, .Description"),
        ("{{.Name.x}}", "character 3: there is no .x in the text 'default'; leave it out"),
        ("{{Name}}", "Name is not a function; write .Name for a field"),
        ("{{foo 1}}", "foo is not a function; use one of json, join"),
        ('{{define "x"}}{{end}}', "define is not supported here"),
        ("{{.Name", "character 1: these braces are not closed; write }} at the end"),
        ("{{}}", "character 3: a value is missing here; write a field such as .Name"),
        ("{{if .Name}}a", "character 14: a block has no end; write {{end}} after it"),
        ("{{end}}", "there is no block for this end"),
        ("{{if .Name}}{{else}}{{else}}{{end}}", "there is no block for this else"),
        ("{{break}}", "break works inside {{range}} only"),
        ("{{(.Name}}", "this bracket is not closed; write ) after it"),
        ("{{.Name)}}", ") is unexpected here"),
        ('{{"abc', "this string is not terminated"),
        (r'{{"\q"}}', "has the escape"),
        ("{{$y}}", "there is no variable $y here; set it before with {{$y := ...}}"),
        ("{{if true}}{{$q := 1}}{{end}}{{$q}}", "character 32: there is no variable $q here"),
        ("{{.Name .Error}}", "only functions take arguments"),
        ('{{lower "A" "B"}}', "lower has the wrong number of arguments; write it like lower .Name"),
        ("{{upper 5}}", "a string is needed, but this is 5"),
        ('{{join "a" ","}}', "join takes a list, but this is the text 'a'"),
        ('{{index (split "a,b" ",") 5}}', "index 5 is not in this list, which has 2"),
        ('{{eq 1 "a"}}', "1 cannot be compared with the text 'a'"),
        ('{{slice "abc" 5}}', "slice takes bounds from 0 to 3"),
        ("{{range .Name}}{{end}}", "range takes a list or a map, but this is the text 'default'"),
        ('{{printf "%d" "a"}}', "%d takes a whole number, but this is the text 'a'; write %v"),
        ('{{printf "%s" 5}}', "%s takes a string, but this is 5; write %v"),
        ('{{printf "%s"}}', "printf has no value for %s"),
        ('{{printf "a" 5}}', "printf has 5 left over; write %v"),
        ('{{printf "%y" 5}}', "printf does not support '%y'"),
        (
            "{{" + "(" * 2000 + "1" + ")" * 2000 + "}}",
            "more than 50 blocks or brackets are nested",
        ),
        ("{{if 1}}" * 2000 + "{{end}}" * 2000, "more than 50 blocks or brackets are nested"),
        ("{{if 0}}" + "{{else if 0}}" * 2000 + "{{end}}", "more than 50 blocks or brackets"),
    ],
)
def test_errors_name_the_position_and_the_remedy(text: str, says: str) -> None:
    with pytest.raises(InvalidArgument) as caught:
        parse(text).render(CONTEXT)
    assert says in str(caught.value)


class Replicated(msgspec.Struct):
    Replicas: int = 0


class Item(msgspec.Struct, omit_defaults=True):
    Id: str = "n1"
    ApiVersion: str = "1.50"
    Labels: dict[str, str] = {}
    Mode: Replicated | None = None
    Data: bytes = b""


ITEM = Item(Labels={"com.example.a": "1", "b": "2"}, Data=b"ab")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("{{.Id}} {{.ID}} {{.APIVersion}}", "n1 n1 1.50"),
        ("{{.Labels}}", "map[b:2 com.example.a:1]"),
        ("{{.Labels.b}} {{.Labels.c}}", "2 <no value>"),
        ('{{index .Labels "com.example.a"}}{{index .Labels "c"}}', "1"),
        ("{{range $k, $v := .Labels}}{{$k}}={{$v}} {{end}}", "b=2 com.example.a=1 "),
        ("{{.Mode}}{{if .Mode}}{{.Mode.Replicas}}{{end}}", "<nil>"),
        ("{{if eq .Labels.c nil}}none{{end}}", "none"),
        ('{{printf "%s" .Data}} {{.Data}} {{json .Data}}', 'ab [97 98] "YWI="'),
        ("{{json .}}", '{"Labels":{"b":"2","com.example.a":"1"},"Data":"YWI="}'),
    ],
)
def test_fields_of_structs(text: str, expected: str) -> None:
    assert parse(text).render(ITEM) == expected


def test_a_field_of_nothing_says_how_to_test_for_it() -> None:
    with pytest.raises(
        InvalidArgument, match=r"there is no \.Replicas, because what it belongs to is not set"
    ):
        parse("{{.Mode.Replicas}}").render(ITEM)
    assert parse("{{.Mode.Replicas}} {{.Mode}}").render(Item(Mode=Replicated(2))) == "2 {2}"


def test_a_template_reaches_only_fields() -> None:
    for name in ("__class__", "__init__", "__struct_fields__", "keys"):
        for value in (ITEM, CONTEXT, "text"):
            with pytest.raises(InvalidArgument, match="there is no"):
                parse(f"{{{{.{name}}}}}").render(value)


PIECES = st.sampled_from(
    (
        "{{ }} {{- -}} .Name .Labels . $ $x := = , | ( ) if else end range with break json index printf len and "
        'eq slice "%s" "a" "%5d" ` " 1 -1 1.5 0x 09 nil true /* */ a'
    ).split()
)


@given(st.lists(PIECES, max_size=25))
def test_any_text_is_a_template_or_an_invalid_argument(pieces: list[str]) -> None:
    values: list[Any] = [CONTEXT, ITEM, None, "a", 1, {}]
    for value in values:
        for text in ("".join(pieces), "{{" + " ".join(pieces) + "}}"):
            with suppress(InvalidArgument):
                assert isinstance(parse(text).render(value), str)
