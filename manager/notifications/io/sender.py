"""A program that checks URLs, sends one message, or calls a heartbeat. It imports nothing of Covey.

It reads a request as JSON from standard input, and prints a list with a code for each URL: an empty one for success.
Nothing else may leave it, as the words of Apprise and of servers quote URLs.

A URL may only name a receiver on the network. Apprise's plugins for the local host are refused. Many others have
parameters that name files (templates, keys), so an audit hook (PEP 578) refuses those when they are opened.
"""

import base64
import json
import logging
import os
import signal
import smtplib
import socket
import ssl
import sys
import threading
import urllib.error
import urllib.parse
import urllib.request
from importlib import import_module
from typing import Any

_OWN_NAME_S = 1.0
_LOCAL_SCHEMES = frozenset("blink1 cups dbus gio glib gnome kde macosx qt syslog windows".split())
_FILE_PARAMETERS = frozenset(("keyfile", "subfile", "pgpkey", "pgppub", "pgpprv"))
_SYSTEM_FILES = ("/etc/ssl/certs/", "/usr/share/zoneinfo/", "/etc/localtime", "/etc/mime.types", os.devnull)
_STARTS_PROGRAM = frozenset(("subprocess.Popen", "os.system", "os.exec", "os.posix_spawn", "os.fork"))
_CODES: tuple[tuple[type[BaseException], str], ...] = (
    (smtplib.SMTPAuthenticationError, "login"),
    (smtplib.SMTPNotSupportedError, "tls"),
    (smtplib.SMTPResponseException, "mail"),
    (smtplib.SMTPRecipientsRefused, "mail"),
    (ssl.SSLError, "tls"),
    (socket.gaierror, "name"),
    (TimeoutError, "timeout"),
    (ConnectionRefusedError, "refused"),
    (OSError, "connection"),
)


class _Witness(logging.Handler):
    """Learns why Apprise fails, which only returns False: it logs while it handles the error."""

    code = ""
    is_local = False

    def emit(self, record: logging.LogRecord) -> None:
        if record.levelno >= logging.WARNING and (error := sys.exception()) is not None:
            self.code = _code_of(error)

    def watch_answers(self) -> None:
        session: Any = import_module("requests").Session
        send = session.send

        def watched(*arguments: Any, **options: Any) -> Any:
            answer = send(*arguments, **options)
            self.code = "" if answer.ok else f"http {answer.status_code:d}"
            return answer

        session.send = watched

    def confine(self) -> None:
        readable = (*(os.path.join(each, "") for each in sys.path if each), *_SYSTEM_FILES)

        def check(event: str, arguments: tuple[Any, ...]) -> None:
            if event == "open" and not isinstance(arguments[0], int):
                is_read = arguments[2] & os.O_ACCMODE == os.O_RDONLY
                is_allowed = is_read and os.path.abspath(os.fsdecode(arguments[0])).startswith(readable)
            else:
                family = (
                    getattr(arguments[0], "family", None)
                    if event in ("socket.connect", "socket.sendto")
                    else None
                )
                is_unix = family == socket.AF_UNIX
                is_allowed = not is_unix and event not in _STARTS_PROGRAM
            if not is_allowed:
                self.is_local = True
                raise PermissionError("a URL may only name a receiver on the network")

        sys.addaudithook(check)


def _code_of(error: BaseException) -> str:
    chain = [error]
    while (cause := chain[-1].__cause__ or chain[-1].__context__) is not None and cause not in chain:
        chain.append(cause)
    return next((code for kind, code in _CODES if any(isinstance(each, kind) for each in chain)), "failed")


def _bound_own_name() -> None:
    """Limit smtplib's lookup of the host's own name. If DNS drops that query, it would use up the deadline."""
    look_up = socket.getfqdn

    def own_name(name: str = "") -> str:
        found = [""]
        thread = threading.Thread(target=lambda: found.append(look_up(name)), daemon=True)
        thread.start()
        thread.join(_OWN_NAME_S)
        return found[-1] if "." in found[-1] else "[127.0.0.1]"  # as smtplib does without a name

    socket.getfqdn = own_name


def _call_heartbeat(url: str, timeout_s: float) -> str:
    parts = urllib.parse.urlsplit(url)
    login, _, host = parts.netloc.rpartition("@")
    headers = {"User-Agent": "Covey"}
    request = urllib.request.Request(parts._replace(netloc=host).geturl(), headers=headers)  # noqa: S310  HTTP(S)
    if login:
        encoded = base64.b64encode(urllib.parse.unquote_to_bytes(login)).decode()
        request.add_unredirected_header("Authorization", f"Basic {encoded}")
    try:
        with urllib.request.urlopen(request, timeout=timeout_s):  # noqa: S310
            return ""
    except urllib.error.HTTPError as error:
        return f"http {error.code:d}"
    except OSError as error:
        return _code_of(error)


def _names_a_file(plugin: Any, url: str) -> bool:
    """A template is a file for some services, and the name of one that they keep for others."""
    names = {name.lower() for name, _ in urllib.parse.parse_qsl(url.partition("?")[2].replace(";", "&"))}
    template = plugin.template_args.get("template", {})
    return bool(names & _FILE_PARAMETERS) or ("template" in names and "Path" in str(template.get("name")))


def _use(apprise: Any, witness: _Witness, url: str, message: dict[str, str] | None) -> str:
    if url.partition(":")[0].lower() in _LOCAL_SCHEMES:
        return "local"
    asset = apprise.AppriseAsset(
        async_mode=False, interpret_emojis=False, pgp_autogen=False, pem_autogen=False
    )
    witness.is_local = False
    plugin = apprise.Apprise.instantiate(url, asset=asset)
    if witness.is_local or (plugin is not None and _names_a_file(plugin, url)):
        return "local"
    if plugin is None or not plugin.enabled:
        return "unknown"
    if message is None:
        return ""
    if plugin.overflow_mode == apprise.OverflowMode.UPSTREAM:  # the service would refuse a long one
        plugin.overflow_mode = apprise.OverflowMode.TRUNCATE
    service, witness.code = apprise.Apprise(asset=asset), ""
    service.add(plugin)
    if service.notify(message["body"], message["title"], message["kind"], body_format="text"):
        return ""
    return "local" if witness.is_local else witness.code or "failed"


def _serve(request: dict[str, Any]) -> list[str]:
    urls: list[str] = request["urls"]
    if request["is_heartbeat"]:
        return [_call_heartbeat(url, request["timeout_s"] / 2) for url in urls]
    try:
        apprise = import_module("apprise")
    except ImportError:
        return ["missing"] * len(urls)
    _bound_own_name()
    witness = _Witness()
    logging.getLogger().addHandler(witness)
    witness.watch_answers()
    witness.confine()
    return [_use(apprise, witness, url, request["message"]) for url in urls]


def main() -> None:
    """Serve the request on standard input."""
    request = json.load(sys.stdin)
    signal.alarm(request["total_s"])  # also if the manager is gone
    answer, sys.stdout = sys.stdout, sys.stderr
    answer.write(json.dumps(_serve(request)))
    answer.flush()
    os._exit(0)  # unloading Apprise takes time, in which a delivered message could still count as failed


if __name__ == "__main__":
    main()
