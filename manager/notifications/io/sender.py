"""A program that checks URLs, sends one message, or calls a heartbeat. It imports nothing of Covey.

It reads a request as JSON from standard input, and prints a list with a code for each URL: an empty one for success.
`partly ` before a code says that the message has reached some of the URL's recipients. Nothing else may leave it, as the
words of Apprise and of servers quote URLs.

A URL may only name a receiver on the network. Apprise's plugins for the local host are refused. Many others have
parameters that name files (templates, keys), so an audit hook (PEP 578) refuses those when they are opened.

A redirect is followed only if it changes nothing but the scheme, the port or a trailing slash, and for a POST only with
307 or 308. Any other target might report success without having received the message.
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
_REDIRECTS_WITH_BODY = (307, 308)
_LOCAL_SCHEMES = frozenset("blink1 cups dbus gio glib gnome kde macosx qt syslog windows".split())
_FILE_PARAMETERS = frozenset(("keyfile", "subfile", "pgpkey", "pgppub", "pgpprv"))
_SYSTEM_FILES = ("/etc/ssl/certs/", "/usr/share/zoneinfo/", "/etc/localtime", "/etc/mime.types", os.devnull)
_STARTS_PROGRAM = frozenset(("subprocess.Popen", "os.system", "os.exec", "os.posix_spawn", "os.fork"))
_CODES: tuple[tuple[type[BaseException], str], ...] = (
    (smtplib.SMTPAuthenticationError, "login"),
    (smtplib.SMTPNotSupportedError, "tls"),
    (smtplib.SMTPResponseException, "mail"),
    (ssl.SSLError, "tls"),
    (socket.gaierror, "name"),
    (TimeoutError, "timeout"),
    (ConnectionRefusedError, "refused"),
    (OSError, "connection"),
)


class _Witness(logging.Handler):
    """Learns why Apprise fails, which only returns False: it logs while it handles the error.

    `refusal` is a failure whatever Apprise returns. `has_arrived` says that at least one recipient has the message.
    """

    code = ""
    refusal = ""
    has_arrived = False
    is_local = False

    def emit(self, record: logging.LogRecord) -> None:
        if record.levelno >= logging.WARNING and (error := sys.exception()) is not None:
            self.code = _code_of(error)

    def watch_answers(self) -> None:
        session: Any = import_module("requests").Session
        send, find_target = session.send, session.get_redirect_target

        def watched(*arguments: Any, **options: Any) -> Any:
            answer = send(*arguments, **options)
            if answer.status_code >= 300 and not answer.is_redirect:
                self.code = f"http {answer.status_code:d}"
            return answer

        def harmless_target(opened: Any, answer: Any) -> str | None:
            target: str | None = find_target(opened, answer)
            if target and not _keeps_request(answer.request.method, answer.status_code, answer.url, target):
                self.refusal = f"redirect {answer.status_code:d}"
                return None
            return target

        session.send, session.get_redirect_target = watched, harmless_target

    def watch_mail(self) -> None:
        """Older releases of Apprise give up at the first recipient that is refused; newer ones do not say why."""
        smtp: Any = smtplib.SMTP
        send = smtp.sendmail

        def watched(*arguments: Any, **options: Any) -> dict[str, tuple[int, bytes]]:
            try:
                refused = send(*arguments, **options)
                self.has_arrived = True
            except smtplib.SMTPRecipientsRefused as error:
                refused = error.recipients
            except OSError as error:
                self.code = _code_of(error)
                raise
            for status, _words in refused.values():
                self.refusal = f"recipient {status:d}"
            return {}

        smtp.sendmail = watched

    def watch_recipients(self, plugin: Any) -> None:
        """Newer releases of Apprise call `mark_delivered` for each recipient, channel or topic that has the message."""
        if mark := getattr(plugin, "mark_delivered", None):

            def marked(*arguments: Any, **options: Any) -> None:
                self.has_arrived |= not self.refusal
                mark(*arguments, **options)

            plugin.mark_delivered = marked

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


class _HarmlessRedirects(urllib.request.HTTPRedirectHandler):
    """Leaves any other redirect to end as an `HTTPError`."""

    def redirect_request(self, *arguments: Any, **options: Any) -> urllib.request.Request | None:
        request, _body, status, _words, _headers, target = arguments
        is_harmless = _keeps_request("GET", status, request.full_url, target)
        return super().redirect_request(*arguments, **options) if is_harmless else None


def _keeps_request(method: str, status: int, url: str, target: str) -> bool:
    """Tell whether a redirect only changes the scheme, the port or a last slash.

    After any other, a page answers with 200 that has not got the message: a login, or the same path without the body.
    """
    old, new = urllib.parse.urlsplit(url), urllib.parse.urlsplit(urllib.parse.urljoin(url, target))
    is_same_place = len({(each.hostname, each.path.rstrip("/"), each.query) for each in (old, new)}) == 1
    return is_same_place and (method == "GET" or status in _REDIRECTS_WITH_BODY)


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
        with urllib.request.build_opener(_HarmlessRedirects).open(request, timeout=timeout_s):
            return ""
    except urllib.error.HTTPError as error:
        return f"{'redirect' if error.code < 400 else 'http'} {error.code:d}"
    except OSError as error:
        return _code_of(error)


def _names_a_file(plugin: Any, url: str) -> bool:
    """A template is a file for some services, and the name of one that they keep for others."""
    names = {name.lower() for name, _ in urllib.parse.parse_qsl(url.partition("?")[2].replace(";", "&"))}
    template = plugin.template_args.get("template", {})
    return bool(names & _FILE_PARAMETERS) or ("template" in names and "Path" in str(template.get("name")))


def _use(apprise: Any, witness: _Witness, url: str, request: dict[str, Any]) -> str:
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
    if request["message"] is None:
        return ""
    plugin.socket_connect_timeout = plugin.socket_read_timeout = request["timeout_s"]  # Apprise's are 4 s
    if plugin.overflow_mode == apprise.OverflowMode.UPSTREAM:  # the service would refuse a long one
        plugin.overflow_mode = apprise.OverflowMode.TRUNCATE
    service = apprise.Apprise(asset=asset)
    service.add(plugin)
    witness.watch_recipients(plugin)
    message = request["message"]
    is_sent = service.notify(message["body"], message["title"], message["kind"], body_format="text")
    if is_sent and not witness.refusal:
        return ""
    code = "local" if witness.is_local else witness.refusal or witness.code or "failed"
    return f"partly {code}" if witness.has_arrived else code


def _serve(request: dict[str, Any]) -> list[str]:
    urls: list[str] = request["urls"]
    if request["is_heartbeat"]:
        return [_call_heartbeat(url, request["timeout_s"]) for url in urls]
    try:
        apprise = import_module("apprise")
    except ImportError:
        return ["missing"] * len(urls)
    _bound_own_name()
    witness = _Witness()
    logging.getLogger().addHandler(witness)
    witness.watch_answers()
    witness.watch_mail()
    witness.confine()
    return [_use(apprise, witness, url, request) for url in urls]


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
