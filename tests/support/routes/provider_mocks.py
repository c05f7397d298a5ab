"""Serves mocks of the DNS APIs of Cloudflare (v4) and Hetzner Cloud (v1), and those of `provider_apis`.

The two follow the requests and fields that the providers describe in their own Python clients, `cloudflare` 5.11 and
`hcloud` 2.27. Lexicon has fixed addresses for all, so this is an HTTPS proxy that answers all itself. The records
are those of a real name server.
"""

import json
import ssl
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit

from tests.support.routes.name_server import NameServer
from tests.support.routes.provider_apis import (
    ZONE,
    Answer,
    Zone,
    desec,
    digitalocean,
    full,
    gandi,
    porkbun,
    route53,
    route53_error,
)

WRITE_TOKEN, READ_TOKEN = "token-that-may-write", "token-that-only-reads"
PROXY_ADDRESS = "203.0.113.80"
LOGINS = {
    **dict.fromkeys(("cloudflare", "desec", "digitalocean", "gandi", "hetzner"), ("auth_token",)),
    "porkbun": ("auth_key", "auth_secret"),
    "route53": ("auth_access_key", "auth_access_secret"),
}


@dataclass
class Providers(Zone):
    """`proxied` has the address that Cloudflare lists for a name whose name servers give `PROXY_ADDRESS`."""

    environment: dict[str, str] = field(default_factory=dict[str, str])
    requests: list[str] = field(default_factory=list[str])
    proxied: dict[str, str] = field(default_factory=dict[str, str])

    def cloudflare(self, method: str, path: list[str], query: dict[str, str], body: dict[str, Any]) -> Answer:
        def ok(result: object) -> Answer:
            pages = {"page": 1, "total_pages": 1}
            return 200, {"success": True, "errors": [], "result": result, "result_info": pages}

        def error(status: int, code: int, message: str) -> Answer:
            return status, {"success": False, "errors": [{"code": code, "message": message}], "result": None}

        if method in ("POST", "PUT") and body["ttl"] != 1 and not 60 <= body["ttl"] <= 86_400:
            return error(400, 9021, "invalid TTL")
        found = [each for each in self.rows(None, None) if each["id"] == path[-1]]
        match method, path:
            case "GET", ["client", "v4", "zones"]:
                return ok([{"id": "z0", "name": "else.test"}, {"id": "z1", "name": ZONE}])
            case "GET", ["client", "v4", "zones", "z1", "dns_records"]:
                rows = self.rows(query.get("name"), query.get("type"))
                rows = [
                    each | {"content": self.proxied.get(each["name"], each["content"].strip('"'))}
                    for each in rows
                ]
                return ok([each for each in rows if query.get("content") in (None, each["content"])])
            case "POST", ["client", "v4", "zones", "z1", "dns_records"]:
                if any(
                    e["content"].strip('"') == body["content"] for e in self.rows(body["name"], body["type"])
                ):
                    return error(400, 81058, "the record exists")
                content = json.dumps(body["content"]) if body["type"] == "TXT" else body["content"]
                self.server.add(body["name"], body["type"], content, body["ttl"])
                return ok(body)
            case "PUT", ["client", "v4", "zones", "z1", "dns_records", _] if found:
                self.edit(path[-1], body["name"], body["type"], body["content"], body["ttl"])
                return ok(body)
            case "DELETE", ["client", "v4", "zones", "z1", "dns_records", _] if found:
                self.delete(path[-1])
                return ok({"id": path[-1]})
            case _:
                return error(404, 7003, "no such path")

    def hetzner(self, method: str, path: list[str], query: dict[str, str], body: dict[str, Any]) -> Answer:
        match method, path:
            case "GET", ["v1", "zones", "shop.test"]:
                return 200, {"zone": {"id": 42, "name": ZONE, "ttl": 3600, "mode": "primary"}}
            case "GET", ["v1", "zones", "42", "rrsets"]:
                rows = self.rows(full(query["name"]), query["type"])
                records = [{"value": each["content"], "comment": ""} for each in rows]
                sets = [query | {"ttl": each["ttl"], "records": records} for each in rows[:1]]
                return 200, {"rrsets": sets, "meta": {"pagination": {"page": 1, "last_page": 1}}}
            case "POST", ["v1", "zones", "42", "rrsets", name, kind, "actions", action] if name:
                return self._hetzner_action(full(name), kind, action, body)
            case "GET", ["v1", "zones", "actions", "7"]:
                return 200, {"action": {"id": 7, "status": "success"}}
            case _:
                return 404, {"error": {"code": "not_found", "message": "no such path"}}

    def _hetzner_action(self, name: str, kind: str, action: str, body: dict[str, Any]) -> Answer:
        """A set has one TTL. Only `change_ttl` is still running when it is answered, which costs Lexicon a pause."""
        rows, values = self.rows(name, kind), [each["value"] for each in body.get("records", ())]
        if self.is_denied(name, kind):
            error = {"code": "action_failed", "message": "the zone is locked"}
            return 201, {"action": {"id": 8, "status": "error", "error": error}}
        if action == "add_records" and body["ttl"] >= 60 and all(each["ttl"] == body["ttl"] for each in rows):
            for each in values:
                self.server.add(name, kind, each, body["ttl"])
        elif action == "remove_records" and rows:
            for row in (each for each in rows if each["content"] in values):
                self.delete(row["id"])
        elif action == "change_ttl" and rows and body["ttl"] >= 60:
            self.server.sql("update records set ttl = ? where name = ? and type = ?", body["ttl"], name, kind)
        else:
            return 422, {"error": {"code": "invalid_input", "message": f"cannot {action}"}}
        return 201, {"action": {"id": 7, "status": "running" if action == "change_ttl" else "success"}}


_APIS = {
    "api.cloudflare.com": Providers.cloudflare,
    "api.hetzner.cloud": Providers.hetzner,
    "desec.io": desec,
    "api.digitalocean.com": digitalocean,
    "api.gandi.net": gandi,
    "api.porkbun.com": porkbun,
    "route53.amazonaws.com": route53,
}


def _handler(providers: Providers, tls: ssl.SSLContext) -> type[BaseHTTPRequestHandler]:
    class Handler(BaseHTTPRequestHandler):
        def do_CONNECT(self) -> None:
            self.send_response(200)
            self.end_headers()
            with tls.wrap_socket(self.connection, server_side=True) as inner:
                Handler(inner, self.client_address, self.server)

        def do_GET(self) -> None:
            url, api = urlsplit(self.path), _APIS[self.headers["Host"]]
            text = self.rfile.read(int(self.headers["Content-Length"] or 0)).decode()
            providers.requests.append(f"{self.command} {url.path}")
            login = f"{self.headers['Authorization']} {text}"  # Porkbun's is in the body
            token = next((each for each in (WRITE_TOKEN, READ_TOKEN) if each in login), "a stranger")
            only_reads = self.command == "GET" or "/ping" in url.path or "/retrieve/" in url.path
            answer: Answer = 403, {"errors": [{"code": 10000, "message": f"{token} may not do that"}]}
            if token == WRITE_TOKEN or (token == READ_TOKEN and only_reads):
                path, query = unquote(url.path).split("/")[1:], parse_qsl(url.query, keep_blank_values=True)
                body: Any = text if api is route53 else json.loads(text or "{}")
                answer = api(providers, self.command, path, dict(query), body)
            elif api is route53:
                answer = route53_error(403, "AccessDenied", f"{token} may not do that")
            data = (answer[1] if isinstance(answer[1], str) else json.dumps(answer[1])).encode()
            self.send_response(answer[0])
            self.send_header("Content-Length", str(len(data)))
            self.end_headers()
            self.wfile.write(data)

        do_POST = do_PUT = do_PATCH = do_DELETE = do_GET  # noqa: N815

        def log_message(self, format: str, *args: object) -> None:
            pass

    return Handler


@contextmanager
def run_providers(folder: Path, server: NameServer) -> Iterator[Providers]:
    """Run the mocks on loopback. Their `environment` sends all HTTPS to them."""
    key, certificate = folder / "providers.key", folder / "providers.pem"
    make = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=mock -addext"
    names = "subjectAltName=" + ",".join(f"DNS:{each}" for each in _APIS)
    argv = [*make.split(), names, "-keyout", str(key), "-out", str(certificate)]
    subprocess.run(argv, check=True, capture_output=True, timeout=60)
    tls, providers = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), Providers(server)
    tls.load_cert_chain(certificate, key)
    with ThreadingHTTPServer(("127.0.0.1", 0), _handler(providers, tls)) as proxy:
        threading.Thread(target=proxy.serve_forever, args=(0.05,), daemon=True).start()
        for name, value in (
            ("https_proxy", f"http://127.0.0.1:{proxy.server_port}"),
            ("no_proxy", server.host),
        ):
            providers.environment |= {name: value, name.upper(): value}
        providers.environment["SSL_CERT_FILE"] = str(certificate)
        try:
            yield providers
        finally:
            proxy.shutdown()
