"""Reads a certificate with its chain and key, and writes them anew, so that nothing else reaches the proxies.

Messages continue a sentence that names the input, and never quote it.
"""

import re
from collections.abc import Iterable
from datetime import datetime
from typing import NamedTuple

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from covey import limits
from covey.errors import InvalidArgument
from covey.identity.certificates import private_pem, utc_ns
from covey.io.text_files import stored_as_utf8
from covey.model.objects import KeyedCertificate
from covey.model.route_certificates import minute_text

_BLOCK = re.compile(r"-----BEGIN ([A-Z0-9 ]{1,40})-----((?:(?!-----).)*)(-----END \1-----)?", re.DOTALL)
_RSA_BITS = range(2048, 8193)
_CURVES = (ec.SECP256R1, ec.SECP384R1)  # all that browsers accept
_UNREADABLE = (
    ValueError,
    x509.InvalidVersion,
    x509.DuplicateExtension,
    x509.UnsupportedGeneralNameType,
    UnsupportedAlgorithm,
)
_BOTH = "put the chain and its key into one file: cat fullchain.pem privkey.pem"


class NamedCertificate(NamedTuple):
    """A certificate, and the DNS names that it is for, in lower case."""

    keyed: KeyedCertificate
    names: frozenset[str]


def read_keyed_certificate(data: bytes) -> NamedCertificate:
    """Read a key and certificates, in any order and with any line ends. Raises `InvalidArgument`."""
    text = stored_as_utf8(data).decode(errors="replace")
    certificates, key = read_certificates(text), _read_key(text)
    leaf = next((each for each in certificates if each.public_key() == key.public_key()), None)
    if leaf is None:
        raise InvalidArgument(
            "has a key that does not match its certificate; give the key that the certificate was made for"
        )
    if not (names := _names(leaf)):
        raise InvalidArgument(
            "has a certificate without DNS names, which clients refuse; get one with a subjectAltName"
        )
    keyed = KeyedCertificate(
        certificates_pem(dict.fromkeys((leaf, *certificates))),
        private_pem(key).decode(),
        _storable(leaf.not_valid_before_utc),
        _storable(leaf.not_valid_after_utc),
    )
    if (size := len(keyed.chain_pem) + len(keyed.key_pem)) > (most := limits.route_certificate_bytes_max):
        raise InvalidArgument(
            f"has {size} bytes of certificates, and the maximum is {most}; leave out those "
            "that are not part of its chain"
        )
    return NamedCertificate(keyed, names)


def _storable(time: datetime) -> int:
    """Convert a time to 64 bits. A certificate without an end has the year 9999 (RFC 5280, 4.1.2.5)."""
    return min(max(utc_ns(time), 0), 2**63 - 1)


def check_valid_now(keyed: KeyedCertificate, now_ns: int) -> None:
    """Raise `InvalidArgument` if a certificate has ended, or has not begun."""
    if keyed.expires_at_ns <= now_ns:
        raise InvalidArgument(
            f"has a certificate that expired on {minute_text(keyed.expires_at_ns)}; get a new one"
        )
    if keyed.begins_at_ns > now_ns:
        raise InvalidArgument(
            f"has a certificate that is not valid before {minute_text(keyed.begins_at_ns)}; wait, or check the clocks"
        )


def read_certificates(text: str) -> list[x509.Certificate]:
    """Read all certificates in a text. Raises `InvalidArgument` if there is none, or one is damaged."""
    try:
        found = [x509.load_pem_x509_certificate(each) for each in _blocks(text, "CERTIFICATE")]
        for each in found:  # these parts are only parsed when they are used
            each.public_key()
            _names(each)
    except _UNREADABLE:
        raise InvalidArgument("has a certificate that is damaged or truncated; copy the file again") from None
    if not found:
        raise InvalidArgument("has no certificate in PEM; give a file with the line BEGIN CERTIFICATE")
    return found


def certificates_pem(certificates: Iterable[x509.Certificate]) -> str:
    """Write certificates as PEM."""
    return b"".join(each.public_bytes(serialization.Encoding.PEM) for each in certificates).decode()


def _blocks(text: str, kind: str) -> list[bytes]:
    """Return the blocks whose label ends with `kind`, without blank space around their lines."""
    found = (each[0] for each in _BLOCK.finditer(text) if each[1].endswith(kind))
    return ["\n".join(line.strip() for line in each.splitlines()).encode() for each in found]


def _names(certificate: x509.Certificate) -> frozenset[str]:
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return frozenset()
    return frozenset(each.lower() for each in names.get_values_for_type(x509.DNSName))


def _read_key(text: str) -> ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey:
    blocks = _blocks(text, "PRIVATE KEY")
    if not blocks:
        raise InvalidArgument(f"has no private key; {_BOTH}")
    if len(blocks) > 1:
        raise InvalidArgument(f"has {len(blocks)} private keys; make one secret for each certificate")
    damaged = InvalidArgument("has a key that is damaged or truncated; copy the file again")
    try:
        # The library's check tests for primes, which would hold up the leader for seconds.
        key = serialization.load_pem_private_key(blocks[0], None, unsafe_skip_rsa_key_validation=True)
    except TypeError:
        raise InvalidArgument(
            "has an encrypted key; decrypt it first: openssl pkey -in KEY -out PLAIN"
        ) from None
    except (ValueError, UnsupportedAlgorithm):
        raise damaged from None
    if isinstance(key, rsa.RSAPrivateKey) and key.key_size in _RSA_BITS:
        if not _is_consistent(key.private_numbers()):
            raise damaged
        return key
    if isinstance(key, ec.EllipticCurvePrivateKey) and isinstance(key.curve, _CURVES):
        return key
    raise InvalidArgument(
        "has a kind of key that browsers refuse; use EC P-256, EC P-384, or RSA with 2048 to 8192 bits"
    )


def _is_consistent(key: rsa.RSAPrivateNumbers) -> bool:
    """Tell whether the numbers of a key belong together (RFC 8017, 3.2). The certificate vouches for the modulus."""
    p, q, e = key.p, key.q, key.public_numbers.e
    if min(p, q) < 3 or p * q != key.public_numbers.n or key.iqmp * q % p != 1:
        return False
    return all(
        key.d % (prime - 1) == d and e * d % (prime - 1) == 1 for prime, d in ((p, key.dmp1), (q, key.dmq1))
    )
