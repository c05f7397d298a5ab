"""Which requests the dashboard refuses."""

import pytest

from gateway.dashboard.access import refusal

HERE = "127.0.0.1:8900"


@pytest.mark.parametrize("host", [HERE, "localhost:9000", "[::1]:8900", "localhost"])
def test_its_own_pages_are_let_in(host: str) -> None:
    assert not refusal("abc", "GET", "/abc/nodes", host, None)
    assert not refusal("abc", "POST", "/abc/nodes/w1/drain", host, f"http://{host}")


@pytest.mark.parametrize("path", ["/", "/nodes", "/ab/", "/abcd/", "//abc/", "/nodes/abc", "/ä\udc80/"])
def test_the_token_must_be_the_first_part_of_the_path(path: str) -> None:
    assert "token" in refusal("abc", "GET", path, HERE, None)


@pytest.mark.parametrize(
    "host", ["", "evil.example:8900", "127.0.0.1.evil.example", "localhost:1@evil.example", "localhost\n"]
)
def test_other_names_are_refused_also_with_the_token(host: str) -> None:
    assert "only the host names 127.0.0.1" in refusal("abc", "GET", "/abc/", host, f"http://{host}")


@pytest.mark.parametrize("method", ["GET", "POST"])
@pytest.mark.parametrize(
    "origin", ["null", "", "http://127.0.0.1:8080", f"https://{HERE}", "http://evil.example"]
)
def test_pages_of_others_are_refused(method: str, origin: str) -> None:
    assert "does not come from" in refusal("abc", method, "/abc/", HERE, origin)


def test_a_change_must_name_its_origin() -> None:
    assert "does not come from" in refusal("abc", "POST", "/abc/", HERE, None)
