"""Tests that errors of skopeo become errors with a remedy."""

import asyncio

import pytest

from covey.errors import InvalidArgument, NotFound, PermissionDenied, Unavailable
from covey.images.registry import authfile, is_insecure, skopeo_error, timeout_error
from covey.io.process import ProcessResult, ProcessTimeout, run
from covey.model.images.reference import parse
from covey.model.specs import RegistryAuth

IMAGE = parse("10.0.0.1:5000/demo/web:9")


def fatal(message: str) -> ProcessResult:
    return ProcessResult(1, b"", f'time="2026" level=fatal msg="{message}"\n'.encode())


@pytest.mark.parametrize(
    ("message", "kind", "word"),
    [
        ("reading manifest 9 in demo/web: manifest unknown: manifest unknown", NotFound, "no such image"),
        ("unable to retrieve auth token: unauthorized: login", PermissionDenied, "credentials"),
        ("requested access to the resource is denied", PermissionDenied, "credentials"),
        ("no image found in manifest list for architecture amd64", InvalidArgument, "architecture"),
        ("dial tcp 10.0.0.1:5000: connect: connection refused", Unavailable, "does not answer"),
        ("dial tcp: lookup nosuch on 10.0.0.2:53: no such host", Unavailable, "does not answer"),
        ("http: server gave HTTP response to HTTPS client", Unavailable, "--insecure-registry"),
        ("x509: certificate signed by unknown authority", Unavailable, "CA"),
        ("write /var: no space left on device", Unavailable, "disk"),
        ("reading manifest 9: StatusCode: 404, <html>access denied</html>", NotFound, "no such image"),
        ("invalid status code from registry 404 (Not Found)", NotFound, "no such image"),
        ("unknown: artifact demo/web:9 not found", NotFound, "no such image"),
        ("unknown: repository demo/web not found", NotFound, "no such image"),
        ("StatusCode: 403, <html>", PermissionDenied, "credentials"),
        ("received unexpected HTTP status: 502 Bad Gateway", Unavailable, "try again later"),
        ("toomanyrequests: access denied: You have reached your pull rate limit", Unavailable, "rate limit"),
        ("too many requests to registry", Unavailable, "rate limit"),
        ("dial tcp: lookup r.example on 10.0.0.2:53: server misbehaving", Unavailable, "does not answer"),
        ("exec: docker-credential-x: executable file not found in $PATH", Unavailable, "docker-credential-x"),
        ("something nobody has seen", Unavailable, "something nobody has seen"),
    ],
)
def test_each_error_has_its_type_its_cause_and_the_image(message: str, kind: type, word: str) -> None:
    error = skopeo_error(IMAGE, fatal(message))
    assert type(error) is kind
    assert word in str(error)
    assert "10.0.0.1:5000/demo/web:9" in str(error)
    assert "level=fatal" not in str(error)


def test_the_name_of_an_image_and_debug_messages_are_no_reason() -> None:
    refused = fatal(
        'Error parsing image name \\"docker://r.example/denied/certificate:1\\": connection refused'
    )
    debug = b'time="2026" level=debug msg="Looking for TLS certificates in /etc/docker/certs.d"\n'
    done = ProcessResult(1, b"", debug + refused.stderr)
    error = str(skopeo_error(parse("r.example/denied/certificate:1"), done))
    assert error.endswith(
        "the registry does not answer; check its address and the network (connection refused)"
    )


def test_a_registry_that_takes_too_long_is_named_and_so_is_a_rate_limit() -> None:
    waits = b'level=debug msg="Too many requests to https://r.example/v2/: sleeping for 60.000000 seconds"'
    for stderr, says in ((b"", "the registry does not answer"), (waits, "rate limit")):
        error = timeout_error(IMAGE, ProcessTimeout("skopeo was killed", stderr), 10)
        assert isinstance(error, Unavailable)
        assert says in str(error)
        assert "demo/web:9" in str(error)


@pytest.mark.parametrize(
    ("registry", "listed", "expected"),
    [
        ("127.0.0.1:5000", (), True),
        ("localhost:5000", (), True),
        ("[::1]:5000", (), True),
        ("10.1.2.3:5000", ("10.0.0.0/8",), True),
        ("10.1.2.3:5000", ("10.1.2.3:5000",), True),
        ("10.1.2.3:5000", ("10.1.2.3:5001",), False),
        ("registry.example.com:5000", ("registry.example.com",), True),
        ("docker.io", ("10.0.0.0/8",), False),
    ],
)
def test_which_registries_can_use_plain_http(registry: str, listed: tuple[str, ...], expected: bool) -> None:
    assert is_insecure(registry, listed) is expected


def test_the_error_for_an_invalid_insecure_registry_names_it() -> None:
    with pytest.raises(InvalidArgument, match=r"10\.0\.0\.0/99"):
        is_insecure("10.1.2.3:5000", ("10.0.0.0/99",))


def test_credentials_are_passed_without_the_command_line_and_without_a_file() -> None:
    with authfile("r:1", RegistryAuth("me", "secret")) as (options, fds):
        assert "secret" not in " ".join(options)
        path = options[0].partition("=")[2]
        done = asyncio.run(run(["/bin/cat", path], timeout_s=10, pass_fds=fds))
    assert done.stdout == b'{"auths":{"r:1":{"auth":"bWU6c2VjcmV0"}}}'


def test_without_credentials_there_is_no_option() -> None:
    with authfile("r:1", None) as given:
        assert given == ([], ())
