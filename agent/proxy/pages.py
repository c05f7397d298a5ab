"""The pages that the proxy shows visitors in a site's place. Pure."""

from html import escape

from covey.model.objects import Maintenance

_STYLE = "font:1.1rem/1.5 system-ui,sans-serif;max-width:36rem;margin:20vh auto;padding:0 1.5rem"


def _plain_page(title: str, text: str) -> str:
    """One line without double quotes of its own, so that it can stand in the configuration."""
    return (
        "<!doctype html><html><meta charset=utf-8><meta name=viewport content='width=device-width'>"
        f"<meta name=color-scheme content='light dark'><title>{title}</title>"
        f"<body style='{_STYLE}'><h1>{title}</h1><p>{'<br>'.join(escape(text).splitlines())}</p></body></html>"
    )


def maintenance_page(maintenance: Maintenance) -> str:
    """Return the user's page, or a plain one with the message."""
    return maintenance.page or _plain_page(
        "Down for maintenance", maintenance.message or "This site will be back soon."
    )


_HTML = 'content-type "text/html; charset=utf-8" hdr cache-control no-store'
_UNAVAILABLE = _plain_page(
    "Temporarily unavailable", "This site cannot answer right now. Please try again in a moment."
)

UNAVAILABLE_DEFAULTS = f'    http-error status 503 {_HTML} hdr retry-after 10 string "{_UNAVAILABLE}\\n"\n'
"""For a route without a task that takes the request."""
