"""Certificates that users provide: secrets with the label `covey.route-certificate`.

Of several that cover a host, the preferred one has not expired; then, is not `until-acme`; then, has no wildcard;
then, expires last. An expired one is served until the secret is updated, or the ACME CA has issued another. A new
version that is damaged, does not match its key, or is not valid now is refused, so the previous one stays.
"""

from typing import NamedTuple

from covey.errors import InvalidArgument
from covey.model.objects import FileContent, KeyedCertificate, StoredFile, content_id
from covey.model.route_certificates import CERTIFICATE_LABEL, UNTIL_ACME
from covey.model.specs import StoredFileSpec
from covey.model.states import FileKind
from covey.model.templates.file_template import InvalidFile
from manager.store.view import View

from .pem import NamedCertificate, check_valid_now, read_keyed_certificate

_ON, _OFF = ("", "true", UNTIL_ACME), "false"


class SecretCertificate(NamedTuple):
    """The certificate in a secret. With `until_acme`, its owner wants the ACME CA's in its place."""

    secret: str
    keyed: KeyedCertificate
    names: frozenset[str]
    until_acme: bool


def is_own_certificate(spec: StoredFileSpec) -> bool:
    """Tell whether a secret is meant to serve routes."""
    return spec.kind is FileKind.SECRET and spec.labels.get(CERTIFICATE_LABEL, _OFF).lower() in _ON


def check_certificate_label(spec: StoredFileSpec) -> None:
    """Refuse the label on configs and templates, and with a value that it does not have."""
    value = spec.labels.get(CERTIFICATE_LABEL, _OFF)
    if value.lower() == _OFF:
        return
    if spec.kind is not FileKind.SECRET:
        raise InvalidFile(
            f"config {spec.name} has the label {CERTIFICATE_LABEL}, but viewers can read configs; make it a secret"
        )
    if value.lower() not in _ON:
        raise InvalidArgument(
            f"secret {spec.name}: the label {CERTIFICATE_LABEL} is {value!r}; use true or false, or {UNTIL_ACME}: "
            "the certificate itself names its hosts"
        )
    if spec.templated:
        raise InvalidArgument(
            f"secret {spec.name}: a certificate for routes cannot be a template; leave out the template driver"
        )


def check_own_certificate(spec: StoredFileSpec, data: bytes, now_ns: int) -> None:
    """Refuse the data of a secret that is meant to serve routes, if it cannot."""
    if is_own_certificate(spec):
        try:
            check_valid_now(read_keyed_certificate(data).keyed, now_ns)
        except InvalidArgument as error:
            raise InvalidFile(f"secret {spec.name} {error}") from error


class OwnCertificates:
    """The certificates in the newest versions of secrets. Each version is parsed once.

    `unreadable` says by the names of secrets why they are left out: an older release has stored them unchecked.
    """

    def __init__(self) -> None:
        self.unreadable: dict[str, str] = {}
        self._parsed: dict[str, NamedCertificate | str] = {}
        self._by_name: dict[str, list[SecretCertificate]] = {}

    def read(self, view: View) -> None:
        """Load the certificates from the secrets of a view."""
        known, self._parsed, self._by_name, self.unreadable = self._parsed, {}, {}, {}
        for file in view.all(StoredFile):
            if not is_own_certificate(file.spec):
                continue
            id = content_id(file.id, file.versions[-1].number)
            found = self._parsed[id] = known.get(id) or _parse(view, id)
            if isinstance(found, str):
                self.unreadable[file.spec.name] = found
                continue
            until_acme = file.spec.labels[CERTIFICATE_LABEL].lower() == UNTIL_ACME
            own = SecretCertificate(file.spec.name, found.keyed, found.names, until_acme)
            for name in found.names:
                self._by_name.setdefault(name, []).append(own)

    def best_for(self, host: str, now_ns: int) -> SecretCertificate | None:
        """Choose a secret for a host: not expired, then not `until_acme`, then no wildcard, then the latest end."""

        def rank(each: SecretCertificate) -> tuple[bool, bool, bool, int, str]:
            end_ns = each.keyed.expires_at_ns
            return end_ns > now_ns, not each.until_acme, host in each.names, end_ns, each.secret

        found = (each for name in names_covering(host) for each in self._by_name.get(name, ()))
        return max(found, key=rank, default=None)


def names_covering(host: str) -> tuple[str, str]:
    """Return the names in certificates that clients accept for a host. A wildcard is one label (RFC 9525, 6.3)."""
    return host, f"*.{host.partition('.')[2]}"


def _parse(view: View, id: str) -> NamedCertificate | str:
    content = view.get(FileContent, id)
    assert content is not None, "the data of the newest version is always kept"
    try:
        return read_keyed_certificate(content.data)
    except InvalidArgument as error:
        return str(error)
