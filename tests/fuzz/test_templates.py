"""Go templates: those of `--format`, of secrets and configs, and of a service's fields."""

from collections.abc import Iterator
from contextlib import suppress

from msgspec import Struct

from covey import gotemplate
from covey.errors import InvalidArgument
from covey.gotemplate.functions import FUNCTIONS
from covey.model.templates import template
from covey.model.templates.file_template import fill_file_template
from tests.fuzz.campaign import fuzz
from tests.fuzz.target import Target, as_text

WORK_MAX = 1_000_000  # less than the product's limits, which allow a second of work
SECRET = "hunter2-of-the-fuzzer"
FACTS = template.Facts(service_name="web", service_labels={"a": "b"}, task_slot="1")


class Port(Struct, rename="pascal"):
    id: int = 80
    data: bytes = b"\xff"
    host: str | None = None


VALUE = gotemplate.Fields(
    Name="wéb",
    ID="0123456789abcdef",
    Image="nginx:1",
    Names=["a", "b"],
    Labels={"KEY": "v", "b": ""},
    Ports=(Port(), Port(443)),
    Ratio=1.5,
    Up=True,
    Label=lambda name: {"KEY": "v"}.get(name, ""),
)


def parse(data: bytes) -> None:
    text = as_text(data)
    with suppress(InvalidArgument):
        expanded = template.expand("env", text, FACTS)
        assert "{{" in text or expanded == text
    if b"secret" in data and b"range" not in data:
        try:
            fill_file_template(
                "secret", "s", data, FACTS, lambda _, name: SECRET.encode() if name == "a" else None
            )
        except InvalidArgument as error:
            assert SECRET not in str(error)  # noqa: PT017
    gotemplate.parse(text, backslashes=len(data) % 2 == 0).execute(VALUE, FUNCTIONS, WORK_MAX)


def seeds() -> Iterator[bytes]:
    for function in FUNCTIONS.values():
        yield b"{{%b}}" % function.example.encode()
    yield from (
        rb'a\t{{- .Name -}} {{/* c */}} {{.Label "KEY"}} {{`raw`}} {{"\x41\u00e9\101\n"}} {{.}}',
        b"{{range $i, $p := .Ports}}{{if eq $i 1}}{{break}}{{else if $p.Host}}{{continue}}{{end}}{{$p.ID}}{{end}}",
        b"{{range $k := .Labels}}{{$k}}{{else}}none{{end}}{{with .Names}}{{index . 0}}{{else with 1}}{{.}}{{end}}",
        b"{{$a := 1}}{{if .Up}}{{$b := 2}}{{$a = $b}}{{else}}{{$a}}{{end}}{{or 0 ($c := $.Name) | upper}}{{$c}}",
        b'{{printf "%-5s %q %03d %x %.2f %t %v %b %%" .Name .Names 0x1f .ID .Ratio true nil 0b11}}{{1e3}}',
        b'{{$a := "ab"}}{{range split .ID ""}}{{$a = print $a .}}{{end}}{{(index .Ports 0).Data}}',
        b'{{.Service.Name}}-{{.Task.Slot}}{{index .Service.Labels "a"}}{{.Node.Labels.1st}}',
        b'{{secret "a" | printf "%s"}} {{config "a"}} {{env "a" | len}}',
    )


WORDS = (
    "{{ }} {{end}} {{else}} {{- -}} /* */ := $a nil range with if .Labels .Ports .Names .Ratio .Label 0x 1e"
)
TARGET = Target(
    parse,
    (InvalidArgument, gotemplate.GoTemplateFault),
    seeds,
    tuple(word.encode() for word in (*WORDS.split(), *FUNCTIONS)),
)


def test_go_templates() -> None:
    fuzz("templates")
