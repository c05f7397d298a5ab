"""Makes the calls about the records of challenges. Each has a timeout, and returns a failure instead of raising it."""

import os
import re
import sys
from collections.abc import Sequence
from pathlib import Path
from urllib.parse import quote, quote_plus

import msgspec

from covey.errors import Refused, Unavailable
from covey.io import process
from covey.io.web_environment import web_environment
from covey.model.objects import ChallengeRecord
from manager.certificates import problems
from manager.certificates.calls import (
    AddRecord,
    CaAnswer,
    CallFailed,
    CheckRecord,
    DnsCall,
    RecordDone,
    RecordMissing,
    RecordNeeded,
)
from manager.certificates.dns_zones import CNAME, RFC_2136, DnsZone

from . import name_servers
from .dns_provider import FAILED, NOT_BEGUN

CHANGE_TIMEOUT_S = 120  # for a provider to add or remove a record

_PROVIDER = Path(__file__).with_name("dns_provider.py")


async def locate(zones: Sequence[DnsZone], host: str, value: str) -> RecordNeeded | CallFailed:
    """Find where the record for a host belongs."""
    try:
        zone, name = await name_servers.locate(zones, host)
    except (Refused, Unavailable) as error:
        return CallFailed(problems.DNS_ZONE, str(error), ends_order=True)
    return RecordNeeded(value, zone.name, name)


async def make_call(call: DnsCall) -> CaAnswer:
    """Make a call about a record."""
    record = call.record
    if call.zone is None:
        return CallFailed(
            problems.DNS_PROVIDER, "its zone is no longer in the secret; remove the record manually"
        )
    if isinstance(call, CheckRecord):
        having, lacking, silent = await _look(call.zone, record)
        faults = [*(f"{each} does not have {record.name}" for each in lacking), *silent]
        return RecordMissing(faults[0], bool(having) and not lacking) if faults else RecordDone()
    error, wrote_nothing = await _change(
        call.zone, "add" if isinstance(call, AddRecord) else "remove", record.name, record.value
    )
    if isinstance(call, AddRecord) and not error:
        return RecordDone()
    # Some providers fail for a change that the last leader has made already, and some succeed without a change.
    having, lacking, _ = await _look(call.zone, record)
    if isinstance(call, AddRecord):
        return (
            RecordDone() if having else CallFailed(problems.DNS_PROVIDER, error, wrote_nothing=wrote_nothing)
        )
    if having or (error and not lacking):
        return CallFailed(problems.DNS_PROVIDER, error or f"{having[0]} still has it")
    return RecordMissing(error) if error else RecordDone()


async def check_zone(zone: DnsZone) -> CallFailed | None:
    """Ask the servers of a zone, and log in at its provider. Nothing is changed."""
    try:
        answers = await name_servers.ask_all(zone, zone.name, "SOA")
        reached = {server: each for server, each in answers.items() if isinstance(each, list)}
        for server, answer in (reached or answers).items():
            if isinstance(answer, Unavailable) or not answer:
                return CallFailed(
                    problems.DNS_ZONE, str(answer or f"{server} has no zone {zone.name}, only one above it")
                )
    except (Refused, Unavailable) as error:
        return CallFailed(problems.DNS_ZONE, str(error))
    refusal = (await _change(zone, "check"))[0] if zone.provider != CNAME else ""
    return CallFailed(problems.DNS_PROVIDER, f"zone {zone.name}: {refusal}") if refusal else None


async def _look(zone: DnsZone, record: ChallengeRecord) -> tuple[list[str], list[str], list[str]]:
    """Return the servers that have a record, those that lack it, and the errors of the others."""
    try:
        answers = await name_servers.ask_all(zone, record.name, "TXT")
    except (Refused, Unavailable) as error:
        return [], [], [str(error)]
    has = {server: record.value in each for server, each in answers.items() if isinstance(each, list)}
    errors = [str(each) for each in answers.values() if isinstance(each, Unavailable)]
    return [each for each in has if has[each]], [each for each in has if not has[each]], errors


async def _change(zone: DnsZone, action: str, name: str = "", value: str = "") -> tuple[str, bool]:
    """Return why a change has failed, or nothing; and whether it was certainly not made."""
    try:
        if zone.provider == RFC_2136:
            await name_servers.update(zone, action, name, value)
        else:
            await call_provider(zone, action=action, name=name, value=value)
    except Unavailable as error:
        return str(error), isinstance(error, name_servers.UpdateRefused)
    return "", False


async def call_provider(zone: DnsZone, **request: object) -> list[str]:
    """Have `dns_provider.py` serve a request; return the addresses that it lists. Errors have no credentials."""
    try:
        done = await process.run(
            [sys.executable, "-P", "-B", str(_PROVIDER)],
            timeout_s=CHANGE_TIMEOUT_S,
            env=web_environment(),
            stdin=msgspec.json.encode({**request, "zone": zone, "parent": os.getpid()}),
        )
    except process.ProcessTimeout:
        raise Unavailable(f"{zone.provider} does not answer within {CHANGE_TIMEOUT_S} s") from None
    output = done.stdout.decode(errors="replace")
    if done.code == 0:
        return output.split()
    if done.code not in (FAILED, NOT_BEGUN):  # its traceback may quote a token
        raise Unavailable(f"the process that calls {zone.provider} exited with code {done.code}")
    kind = name_servers.UpdateRefused if done.code == NOT_BEGUN else Unavailable
    raise kind(without_credentials(output, zone))


def without_credentials(text: str, zone: DnsZone) -> str:
    """Take out of a provider's words the zone's options, the queries of URLs, and what looks like a derived token."""
    forms = {
        form
        for value in zone.options.values()
        for form in (
            value,
            quote(value),
            quote_plus(value),
            repr(value)[1:-1],
            msgspec.json.encode(value).decode()[1:-1],
        )
    }
    for form in sorted(forms, key=len, reverse=True):
        text = text.replace(form, "***")
    return re.sub(r"(?<=\?)\S+|(?=[\w+=-]*\d)[\w+=-]{20,}", "***", text)
