"""When the port for Docker's clients gets a new certificate."""

from covey.identity import create_request, new_key
from covey.identity.certificates import create_root
from covey.identity.remote_certificates import sign_server
from gateway.tls_port import is_fresh

DAY_NS = 86_400 * 10**9
SIGNED_NS = 20_000 * DAY_NS


def test_a_certificate_is_replaced_if_it_is_not_valid_yet_or_half_over() -> None:
    root, request = create_root("c", SIGNED_NS), create_request(new_key())
    certificate = sign_server(root, request, ["m1"], "c", SIGNED_NS, 30 * DAY_NS)
    assert [is_fresh(certificate, SIGNED_NS + days * DAY_NS) for days in (-75, 0, 14, 16)] == [
        False,
        True,
        True,
        False,
    ]
