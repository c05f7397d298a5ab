"""Who may use the dashboard, and what its pages may do in a browser. Pure.

The token is the first part of every path, and not a cookie: browsers send the cookies of 127.0.0.1 to all of its ports,
and behind some of those are containers (`covey port-forward`, `covey dev`).
"""

import hmac
import re
from collections.abc import Mapping

HEADERS: Mapping[str, str] = {
    "Content-Security-Policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
        "form-action 'self'; base-uri 'self'; frame-ancestors 'none'"
    ),
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "same-origin",  # with `no-referrer`, forms would be sent with `Origin: null`
    "X-Content-Type-Options": "nosniff",
}
"""Of every response."""

# Any port, because `ssh -L` may change it. Another name is a page whose DNS points here (DNS rebinding).
_LOOPBACK = re.compile(r"(127\.0\.0\.1|localhost|\[::1\])(:[0-9]{1,5})?")


def refusal(token: str, method: str, path: str, host: str, origin: str | None) -> str:
    """Say why a request is refused; empty if it is not. `host` and `origin` are its headers."""
    if not _LOOPBACK.fullmatch(host):
        return (
            "the dashboard accepts only the host names 127.0.0.1 or localhost; use the URL "
            "that `covey dashboard` printed"
        )
    if origin != f"http://{host}" and (origin is not None or method not in ("GET", "HEAD")):
        return "this request does not come from a page of the dashboard"
    given = path.removeprefix("/").partition("/")[0]
    if not hmac.compare_digest(given.encode(errors="replace"), token.encode()):
        return "the token is missing or wrong; each run of `covey dashboard` prints a new URL"
    return ""
