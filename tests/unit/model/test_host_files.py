import pytest

from covey.model.diagnosis.host_files import redact

TOKEN = "COVEY-1-" + "a1" * 25 + "-" + "s" * 25


@pytest.mark.parametrize(
    ("text", "secret"),
    [
        (f"joining with {TOKEN}, then", "s" * 25),
        ("docker swarm join --token SWMTKN-1-abc-def 10.0.0.1", "abc-def"),
        ("GET https://anna:hunter2@registry/v2/: 401", "hunter2"),
        ("--store etcd://root:hunter2@10.0.0.1:2379/covey", "hunter2"),
        ("Authorization: Bearer hunter2", "hunter2"),
        ("DB_PASSWORD=hunter2 sh -c x", "hunter2"),
        ('{"password": "hunter 2", "user": "anna"}', "hunter 2"),
        ("env: 'KEY WITH SPACE=hunter2' is not NAME=value", "hunter2"),
        ("env API: 'hunter2\\x00' has a zero byte", "hunter2"),
        ("-----BEGIN PRIVATE KEY-----\nhunter2\n-----END PRIVATE KEY-----", "hunter2"),
        ("-----BEGIN EC PRIVATE KEY-----\\nhunter2\\n", "hunter2"),
    ],
)
def test_secrets_are_removed(text: str, secret: str) -> None:
    found = redact(text)
    assert secret not in found
    assert "<removed>" in found
    assert redact(found) == found


@pytest.mark.parametrize(
    "text",
    [
        "secret db-password does not exist",
        "image 10.0.0.1:5000/web@sha256:0a1b: the registry has no such image",
        "root on this host read the join token for a worker",
        "no suitable node: needs node.labels.disk == ssd",
    ],
)
def test_the_rest_stays_readable(text: str) -> None:
    assert redact(text) == text


def test_long_lines_take_no_time() -> None:
    text = "password" * 20_000 + "://" * 20_000 + "-----BEGIN " * 20_000
    assert len(redact(text)) == len(text)
