"""What a host says of itself for a report of a problem, and the removal of secrets from it."""

import re

from covey.model.objects import Part

REMOVED = "<removed>"

_NAMES = r"(?:passw(?:or)?d|passphrase|secret|token|credential|api[-_]?key|access[-_]?key|private[-_]?key)"
_SECRETS = (
    (
        r"(COVEY-\d+-[0-9a-z]+-)[0-9a-z]+",
        rf"\1{REMOVED}",
    ),  # join tokens; the rest names the cluster's root certificate
    (r"(SWMTKN-\d+-)[0-9a-z-]+", rf"\1{REMOVED}"),
    (r"(-----BEGIN [A-Z ]*PRIVATE KEY-----).*?(?=-----END|\Z)", rf"\1{REMOVED}"),
    (r"(://)[^/\s@]+@", rf"\1{REMOVED}@"),
    (r"(authorization[\"']?\s*[:=]\s*[\"']?)(?:(?:basic|bearer)\s+)?[^\s\"']+", rf"\1{REMOVED}"),
    (
        r"(\benv\b[^:'\"]{0,80}: )(?:'(?:[^'\\]|\\.)*'|\"(?:[^\"\\]|\\.)*\")",
        rf"\1{REMOVED}",
    ),  # a refused variable
    (rf"({_NAMES}[\w.-]{{0,40}}(?:=|[\"']\s*[:=]\s*))(?:\"[^\"]*\"|'[^']*'|[^\s,;&\"']+)", rf"\1{REMOVED}"),
)


class HostFile(Part, frozen=True):
    """A text about a host, such as the end of a log."""

    name: str = ""
    text: str = ""


def redact(text: str) -> str:
    """Remove what looks like a secret: join tokens, private keys, and passwords in addresses and settings.

    Covey logs no secrets. But errors of other programs, and names that people choose, may contain some.
    """
    for form, instead in _SECRETS:
        text = re.sub(form, instead, text, flags=re.IGNORECASE | re.DOTALL)
    return text
