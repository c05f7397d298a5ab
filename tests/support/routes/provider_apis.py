"""Stand-ins for the DNS APIs of deSEC, DigitalOcean, Gandi, Porkbun and Route 53, for the zone shop.test.

Each has the habits of its provider that matter to address records: how it spells the apex and a wildcard, its least TTL,
and the TTL that a request without one gets. `provider_mocks` serves them.
"""

import json
import re
from dataclasses import dataclass
from typing import Any
from xml.etree import ElementTree

from tests.support.routes.name_server import NameServer

ZONE = "shop.test"
Answer = tuple[int, Any]
Row = dict[str, Any]


def full(name: str, apex: str = "@") -> str:
    return ZONE if name == apex else f"{name}.{ZONE}"


def relative(name: str, apex: str = "@") -> str:
    return name.removesuffix(ZONE).rstrip(".") or apex


@dataclass
class Zone:
    """The records of a real name server. No change is made to those whose `TYPE NAME` matches `denied`.

    Route 53 lists a zone of this name for each of `are_private`. Only the last one has these records.
    """

    server: NameServer
    denied: str = ""
    are_private: tuple[bool, ...] = (False,)

    def is_denied(self, name: str, kind: str) -> bool:
        return bool(re.fullmatch(self.denied, f"{kind} {name}"))

    def rows(self, name: str | None = None, kind: str | None = None) -> list[Row]:
        fields = "'id', 'r' || id, 'name', name, 'type', type, 'content', content, 'ttl', ttl"
        found = f"select json_object({fields}) from records where type not in ('', 'SOA')"
        rows = map(json.loads, self.server.sql(found))
        return [each for each in rows if name in (None, each["name"]) and kind in (None, each["type"])]

    def sets(self, name: str | None = None, kind: str | None = None) -> list[Row]:
        rows = self.rows(name, kind)
        return [
            first | {"values": [each["content"] for each in rows if (each["name"], each["type"]) == key]}
            for key, first in {(each["name"], each["type"]): each for each in rows}.items()
        ]

    def delete(self, row_id: str) -> None:
        self.server.sql("delete from records where 'r' || id = ?", row_id)

    def edit(self, row_id: str, name: str, kind: str, content: str, ttl_s: int) -> None:
        change = "update records set name = ?, type = ?, content = ?, ttl = ? where 'r' || id = ?"
        self.server.sql(change, name, kind, content, ttl_s, row_id)

    def put(self, name: str, kind: str, values: list[str], ttl_s: int) -> None:
        self.server.sql("delete from records where name = ? and type = ?", name, kind)
        for each in values:
            self.server.add(name, kind, each, ttl_s)


def desec(zone: Zone, method: str, path: list[str], query: dict[str, str], body: Any) -> Answer:
    """The apex is `@` in a path, and empty elsewhere. A token's policies can bar names and types."""

    def write(change: Row) -> Answer:
        name, kind = full(change["subname"], ""), change["type"]
        old = zone.sets(name, kind)
        if zone.is_denied(name, kind):
            return 403, {"detail": "Insufficient token permissions."}
        if change["subname"] == "@" or int(change.get("ttl", 3600 if old else 0)) < 3600:
            return 400, [{"non_field_errors": ["bad subname or ttl"]}]
        zone.put(name, kind, change["records"], int(change.get("ttl") or old[0]["ttl"]))
        return 200, [change]

    match method, re.sub("/+", "/", "/".join(path)).split("/"):
        case "GET", ["api", "v1", "domains", "shop.test", ""]:
            return 200, {"name": ZONE, "minimum_ttl": 3600}
        case "GET", ["api", "v1", "domains", "shop.test", "rrsets", ""]:
            return 200, [
                {"subname": relative(e["name"], ""), "name": f"{e['name']}.", "records": e["values"]}
                | {"type": e["type"], "ttl": e["ttl"]}
                for e in zone.sets(full(query["subname"], ""), query["type"])
            ]
        case "POST", ["api", "v1", "domains", "shop.test", "rrsets", ""]:
            return write(body)
        case "PATCH", ["api", "v1", "domains", "shop.test", "rrsets", ""]:
            return write(*body)
        case "PATCH", ["api", "v1", "domains", "shop.test", "rrsets", name, kind, ""]:
            return write(body | {"subname": relative(full(name), ""), "type": kind})
        case _:
            return 404, {"detail": "Not found."}


def digitalocean(zone: Zone, method: str, path: list[str], query: dict[str, str], body: Any) -> Answer:
    """The apex is `@`. A deletion that is denied seems to succeed, as that of a provider with a fault might."""
    if method in ("POST", "PUT") and (not body["name"] or "_" in body["name"] or body["ttl"] < 30):
        return 422, {"id": "unprocessable_entity", "message": "bad name or ttl"}
    found = [each for each in zone.rows() if each["id"] == path[-1]]
    match method, path:
        case "GET", ["v2", "domains", "shop.test"]:
            return 200, {"domain": {"name": ZONE, "ttl": 1800}}
        case "GET", ["v2", "domains", "shop.test", "records"]:
            records = [
                each | {"name": relative(each["name"]), "data": each["content"]} for each in zone.rows()
            ]
            return 200, {"domain_records": records, "links": {}}
        case "POST", ["v2", "domains", "shop.test", "records"]:
            zone.server.add(full(body["name"]), body["type"], body["data"], body["ttl"])
            return 201, {"domain_record": body}
        case "PUT", ["v2", "domains", "shop.test", "records", row_id] if found:
            zone.edit(row_id, full(body["name"]), body["type"], body["data"], body["ttl"])
            return 200, {"domain_record": body}
        case "DELETE", ["v2", "domains", "shop.test", "records", row_id] if found:
            if not zone.is_denied(found[0]["name"], found[0]["type"]):
                zone.delete(row_id)
            return 204, ""
        case _:
            return 404, {"id": "not_found", "message": "no such resource"}


def gandi(zone: Zone, method: str, path: list[str], query: dict[str, str], body: Any) -> Answer:
    """The apex is `@`. A set that is written without a TTL gets three hours."""
    match path:
        case ["v5", "livedns", "domains", "shop.test"]:
            return 200, {"fqdn": ZONE}
        case ["v5", "livedns", "domains", "shop.test", "records", name, kind] if name:
            old, ttl_s = zone.sets(full(name), kind), body.get("rrset_ttl", 10_800)
            if method == "GET" and old:
                about = {"rrset_name": name, "rrset_type": kind}
                return 200, about | {"rrset_ttl": old[0]["ttl"], "rrset_values": old[0]["values"]}
            if method == "DELETE" and old:
                zone.put(full(name), kind, [], 0)
                return 204, ""
            if method == "PUT" or (method == "POST" and not old):
                if ttl_s < 300 or not body["rrset_values"]:
                    return 400, {"status": "error", "errors": [{"description": "bad values or ttl"}]}
                zone.put(full(name), kind, body["rrset_values"], ttl_s)
                return 201, {"message": "DNS Record Created"}
        case _:
            pass
    return 404, {"code": 404, "cause": "Not Found"}


def porkbun(zone: Zone, method: str, path: list[str], query: dict[str, str], body: Any) -> Answer:
    """The apex is empty. A TTL is listed as text, and is raised to 600 s without a word."""
    done = {"status": "SUCCESS"}
    new = (
        full(body.get("name", ""), ""),
        body.get("type"),
        body.get("content"),
        max(int(body.get("ttl", 0)), 600),
    )
    match path[3:]:
        case ["ping"]:
            pass
        case ["dns", "retrieve", "shop.test"]:
            return 200, done | {"records": [each | {"ttl": str(each["ttl"])} for each in zone.rows()]}
        case ["dns", "create", "shop.test"]:
            zone.server.add(*new)
        case ["dns", "edit", "shop.test", row_id]:
            zone.edit(row_id, *new)
        case ["dns", "delete", "shop.test", row_id]:
            zone.delete(row_id)
        case _:
            return 400, {"status": "ERROR", "message": "no such command"}
    return 200, done


def route53_error(status: int, code: str, message: str) -> Answer:
    return (
        status,
        f"<ErrorResponse><Error><Code>{code}</Code><Message>{message}</Message></Error></ErrorResponse>",
    )


def _route53_set(found: Row) -> str:
    """An ALIAS record of the name server stands for an alias."""
    name = "<Name>{}.</Name>".format(found["name"].replace("*", "\\052"))
    if found["type"] == "ALIAS":
        return f"{name}<Type>A</Type><AliasTarget><DNSName>{found['content']}.</DNSName></AliasTarget>"
    values = "".join(f"<ResourceRecord><Value>{each}</Value></ResourceRecord>" for each in found["values"])
    return f"{name}<Type>{found['type']}</Type><TTL>{found['ttl']}</TTL><ResourceRecords>{values}</ResourceRecords>"


def route53(zone: Zone, method: str, path: list[str], query: dict[str, str], body: Any) -> Answer:
    """It lists `*` in octal. A deletion must quote its set. A key's policy can bar names and types."""
    end = "<IsTruncated>false</IsTruncated></Response>"
    match method, [each for each in path if each]:
        case "GET", ["2013-04-01", "hostedzonesbyname"]:
            listed = "".join(
                f"<HostedZone><Id>/hostedzone/Z{len(zone.are_private) - place}</Id><Name>{ZONE}.</Name>"
                f"<Config><PrivateZone>{str(is_private).lower()}</PrivateZone></Config></HostedZone>"
                for place, is_private in enumerate(zone.are_private)
            )
            return 200, f"<Response><HostedZones>{listed}</HostedZones>{end}"
        case "GET", ["2013-04-01", "hostedzone", "Z1", "rrset"]:
            listed = "".join(f"<ResourceRecordSet>{_route53_set(e)}</ResourceRecordSet>" for e in zone.sets())
            return 200, f"<Response><ResourceRecordSets>{listed}</ResourceRecordSets>{end}"
        case "POST", ["2013-04-01", "hostedzone", "Z1", "rrset"]:
            change = ElementTree.fromstring(body)
            action, name, kind, ttl = (
                change.findtext(f".//{{*}}{e}", "") for e in ("Action", "Name", "Type", "TTL")
            )
            name = name.replace("\\052", "*").removesuffix(".")
            values = sorted(each.text or "" for each in change.findall(".//{*}Value"))
            old = [(each["ttl"], sorted(each["values"])) for each in zone.sets(name, kind)]
            if zone.is_denied(name, kind):
                return route53_error(403, "AccessDenied", "no policy allows ChangeResourceRecordSets")
            if (action == "CREATE" and old) or (action == "DELETE" and old != [(int(ttl), values)]):
                return route53_error(400, "InvalidChangeBatch", f"cannot {action} the set")
            zone.put(name, kind, [] if action == "DELETE" else values, int(ttl))
            return (
                200,
                "<Response><ChangeInfo><Id>/change/C1</Id><Status>PENDING</Status></ChangeInfo></Response>",
            )
        case _:
            return route53_error(404, "NoSuchHostedZone", "no such path")
