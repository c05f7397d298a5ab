"""Templates in the data of secrets and configs."""

import pytest

from covey.errors import InvalidArgument
from covey.model.templates.file_template import check_file_template, fill_file_template
from covey.model.templates.template import Facts

VALUES = {("secret", "db"): b"\xff\x00", ("config", "other"): b"{{.Task.Slot}}", ("env", "A"): b"b=c"}


def filled(data: bytes, noun: str = "config") -> bytes:
    facts = Facts(service_name="web", task_slot="3")
    return fill_file_template(noun, "conf", data, facts, lambda *call: VALUES.get(call))


@pytest.mark.parametrize(
    ("data", "result"),
    [
        (b"plain \xfe text\r\n", b"plain \xfe text\r\n"),
        (b"{{.Service.Name}}-{{ .Task.Slot }}", b"web-3"),
        (b'user:{{ secret "db" }}:{{env `A`}}', b"user:\xff\x00:b=c"),
        (b'{{config "other"}}', b"{{.Task.Slot}}"),
        (b"{{`{{`}} $labels.x }}", b"{{ $labels.x }}"),
        (b'{{if eq .Task.Slot "3"}}third{{else}}other{{end}}', b"third"),
        (b'{{range split (env "A") "="}}<{{. | upper}}>{{end}}', b"<B><C>"),
        (b"{{.Node.Labels.none}}.", b"."),
    ],
)
def test_templates_become_bytes(data: bytes, result: bytes) -> None:
    assert filled(data) == result


def test_templates_cannot_exhaust_a_node() -> None:
    with pytest.raises(InvalidArgument, match="has 5001 templates"):
        check_file_template("config", "conf", b"{{env `A`}}" * 5001)
    VALUES["secret", "large"] = bytes(500_000)
    with pytest.raises(InvalidArgument, match="has 4500000 bytes once its templates are filled in"):
        filled(b"{{secret `large`}}" * 9)


def test_errors_show_where_and_of_a_secret_nothing_more() -> None:
    data = b"first\nsecond {{ sesame }}"
    with pytest.raises(
        InvalidArgument, match="config conf: the template in line 2: sesame is not a function"
    ):
        check_file_template("config", "conf", data)
    with pytest.raises(InvalidArgument, match="secret conf: the template in line 2 is not valid") as refused:
        check_file_template("secret", "conf", data)
    assert "sesame" not in str(refused.value)
    VALUES["secret", "password"] = b"sesame"
    with pytest.raises(InvalidArgument, match="conf: the template in line 1 cannot be filled in") as refused:
        filled(b'{{len 3 | printf "%d" (secret "password")}}')
    assert "sesame" not in str(refused.value)
    with pytest.raises(InvalidArgument, match="names secret 'x', which the service does not have"):
        filled(b'{{secret "x"}}')
    with pytest.raises(InvalidArgument) as refused:
        filled(b'{{secret "sesame"}}', "secret")
    assert "sesame" not in str(refused.value)


@pytest.mark.parametrize(
    "data",
    [
        b'{{$a := "xx"}}{{range split "' + 60 * b"a" + b'" ""}}{{$a = print $a $a}}{{end}}',
        b'{{$a := split "' + 9000 * b"a" + b'" ""}}{{range $a}}{{range $a}}x{{end}}{{end}}',
        b'{{$s := secret "large"}}{{join (split $s "") $s}}',
    ],
)
def test_no_template_keeps_an_agent_busy(data: bytes) -> None:
    VALUES["secret", "large"] = bytes(500_000)
    with pytest.raises(InvalidArgument, match="cannot be filled in"):
        filled(data)
