"""Compose's variables, in the texts of stack files and in `.env` files."""

from contextlib import suppress

from cli.compose.dotenv import parse_dotenv
from cli.compose.problems import Problems
from cli.compose.variables import bounded, substitute
from covey.errors import InvalidArgument
from tests.fuzz.campaign import fuzz
from tests.fuzz.target import Target, as_text

SHELL = {"A": "a", "EMPTY": "", "TEXT": "${A}$$'\"}"}


def parse(data: bytes) -> None:
    text = as_text(data)
    assert substitute(text.replace("$", "$$"), SHELL.get).text == text
    assert substitute("${V:-x}", {"V": f".{text}"}.get).text == f".{text}", "a value is not read again"
    quoted = text.replace("\\", "\\\\").replace('"', '\\"').replace("$", "\\$")
    assert parse_dotenv(f'V="{quoted}"', ".env", SHELL.get, Problems()) == {"V": text}
    with suppress(InvalidArgument):
        substitute(text, bounded(SHELL.get))
    parse_dotenv(text, ".env", SHELL.get, Problems())


SEEDS = (
    b"V=$A ${A} $$ $ ${B:-${EMPTY-x}} ${A:+{y}} ${B+z} ${A:?no} ${EMPTY?}",
    b"V=${B:?say ${A}}\nW=${1}\nX=${A/b}\nY=${A",
    b"# comment\nexport V = 1 # more\nA\nW: two words\r\nno variable\n\nX=$V$W\n",
    b"V='one\n\\'two' # c\nW=\"a\\n\\$A\\0101\\\" ${V}\"\nX=\xe2\x80\x9cq\xe2\x80\x9d\n",
    b'V="a" b c\n',
    b"V=TOKEN=$B;x://a:$B@b",
)
WORDS = tuple(b"${ } :- :+ :? $$ export \\0 \\\\ $A $V $TEXT \xc2\x85 \xe2\x80\xa8".split(b" "))
TARGET = Target(parse, (InvalidArgument,), lambda: SEEDS, WORDS)


def test_compose_variables() -> None:
    fuzz("variables")
