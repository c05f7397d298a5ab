"""The messages of the log drivers, with the fields that Docker's drivers send. Pure.

Text from containers and images cannot become a record or a field of its own: each format frames or escapes it, and
labels and variables do not replace the driver's fields.
"""

import re
import struct
import zlib
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from hashlib import blake2b
from typing import NamedTuple

import msgspec

from agent.logs.lines import OutputLine
from covey import limits
from covey.model.logs.log_drivers import SYSLOG_FACILITIES, CollectorAddress, is_set
from covey.model.logs.log_origin import LogOrigin
from covey.wording.text import date

_INFO, _ERROR = 6, 3  # severities of RFC 5424
_GELF_DATAGRAM_BYTES = 1420
_GELF_CHUNK_BYTES = _GELF_DATAGRAM_BYTES - 12  # without its header
_GELF_CHUNKS_MAX = 128
_APP_NAME_CHARS, _MSGID_CHARS = 48, 32  # at most (RFC 5424, 6); strict receivers refuse more
_SYSLOG_FRAMING = re.compile(rb"[\0\r\n]")  # what some receiver takes for the end of a message


class Entry(NamedTuple):
    """A line, or the part `ordinal` (from 1) of a long one."""

    at_ns: int
    stderr: bool
    data: bytes
    ordinal: int = 0
    last: bool = True

    @property
    def severity(self) -> int:
        """As syslog has it."""
        return _ERROR if self.stderr else _INFO


class Messages(NamedTuple):
    """Some lines as they are sent: datagrams, or pieces of a stream.

    The collector answers with `receipt`, if there is one. `too_large` counts the entries that no message can hold.
    """

    pieces: Sequence[bytes]
    receipt: bytes = b""
    too_large: int = 0


class LogEncoder:
    """Makes the messages of one container. `pid` is that of the sender; `unique` differs for each of these objects."""

    def __init__(
        self, origin: LogOrigin, created_ns: int, address: CollectorAddress, pid: int, unique: bytes
    ) -> None:
        self._origin = origin
        self._created = date(created_ns)
        self._options = origin.log.options
        self._address = address
        self._pid = pid
        self._unique = unique
        self._numbered = 0
        self._ordinals = {False: 0, True: 0}  # of the unfinished line of each stream

    def messages(self, lines: Sequence[OutputLine]) -> Messages:
        """Encode lines."""
        entries = [entry for line in lines for entry in self._entries(line)]
        match self._origin.log.driver:
            case "journald":
                return self._journald(entries)
            case "fluentd":
                return self._fluentd(entries)
            case "syslog":
                return self._syslog([entry for entry in entries if entry.data])
            case _:
                # Graylog refuses an empty message.
                return self._gelf([entry for entry in entries if entry.data.strip()])

    def _entries(self, line: OutputLine) -> Iterator[Entry]:
        """Split a long line, but not within a character of UTF-8. A terminal's carriage return is left out."""
        data, most = (
            line.data if line.partial else line.data.removesuffix(b"\r"),
            limits.log_message_bytes_max,
        )
        if len(data) <= most and not line.partial and not self._ordinals[line.stderr]:
            yield Entry(line.at_ns, line.stderr, data)
            return
        begin = 0
        while True:
            end = min(begin + most, len(data))
            if end < len(data):
                end = next((at for at in range(end, end - 4, -1) if data[at] & 0xC0 != 0x80), end)
            ordinal, last = self._ordinals[line.stderr] + 1, end == len(data) and not line.partial
            self._ordinals[line.stderr] = 0 if last else ordinal
            yield Entry(line.at_ns, line.stderr, data[begin:end], ordinal, last)
            if end == len(data):
                return
            begin = end

    def _partial_id(self, entry: Entry) -> str:
        text = f"{self._origin.container_id} {entry.at_ns} {entry.stderr}"
        return blake2b(text.encode(), digest_size=32).hexdigest()

    def _new_id(self) -> bytes:
        self._numbered += 1
        return blake2b(self._numbered.to_bytes(8), key=self._unique, digest_size=8).digest()

    def _journald(self, entries: Sequence[Entry]) -> Messages:
        """Systemd's native journal protocol: one datagram for each entry."""
        origin = self._origin
        own = {
            "CONTAINER_ID": origin.container_id[:12],
            "CONTAINER_ID_FULL": origin.container_id,
            "CONTAINER_NAME": origin.container_name,
            "CONTAINER_TAG": origin.tag,
            "IMAGE_NAME": origin.image_name,
            "SYSLOG_IDENTIFIER": _word(origin.tag),
        }
        chosen = {_journal_name(name): value for name, value in origin.attributes.items()}
        fields = {**{name: value for name, value in chosen.items() if _is_free(name)}, **own}
        shared = b"".join(_journal_field(name, value.encode()) for name, value in fields.items())
        return Messages([self._journal_entry(entry) + shared for entry in entries])

    def _journal_entry(self, entry: Entry) -> bytes:
        written = _utc(entry.at_ns).strftime("%Y-%m-%dT%H:%M:%S") + f".{entry.at_ns % 10**9:09d}Z"
        text = f"PRIORITY={entry.severity}\nSYSLOG_TIMESTAMP={written}\n"
        if entry.ordinal:
            text += (
                f"CONTAINER_PARTIAL_ID={self._partial_id(entry)}\nCONTAINER_PARTIAL_ORDINAL={entry.ordinal}\n"
                f"CONTAINER_PARTIAL_LAST={str(entry.last).lower()}\n"
            ) + ("" if entry.last else "CONTAINER_PARTIAL_MESSAGE=true\n")
        return _journal_field("MESSAGE", entry.data) + text.encode()

    def _syslog(self, entries: Sequence[Entry]) -> Messages:
        """RFC 3164 or 5424. A message ends with a line break; that of RFC 5424 over TLS has its length (RFC 5425)."""
        facility = SYSLOG_FACILITIES[self._options.get("syslog-facility", "daemon")]
        form, tag, host = (
            self._options.get("syslog-format", ""),
            _word(self._origin.tag),
            _word(self._origin.host),
        )
        counted = form.startswith("rfc5424") and self._address.has_tls
        pieces = list[bytes]()
        for entry in entries:
            at = _utc(entry.at_ns).astimezone()
            if form.startswith("rfc5424"):
                written = at.isoformat(timespec="seconds" if form == "rfc5424" else "microseconds")
                head = f"1 {written} {host} {tag[:_APP_NAME_CHARS]} {self._pid} {tag[:_MSGID_CHARS]} - "
            else:
                head = f"{at.ctime()[4:19]} {host + ' ' if form else ''}{tag}[{self._pid}]: "
            text = _SYSLOG_FRAMING.sub(lambda found: b"#%03o" % ord(found[0]), entry.data)
            message = f"<{facility * 8 + entry.severity}>{head}".encode() + text
            pieces.append(b"%d %s" % (len(message), message) if counted else message + b"\n")
        return Messages(pieces)

    def _fluentd(self, entries: Sequence[Entry]) -> Messages:
        """The forward mode of Fluentd's Forward Protocol v1: one message for all entries."""
        origin, precise = self._origin, is_set(self._origin.log, "fluentd-sub-second-precision")
        shared = {
            **origin.attributes,
            "container_id": origin.container_id,
            "container_name": f"/{origin.container_name}",
        }
        events = list[tuple[object, dict[str, str]]]()
        for entry in entries:
            source = "stderr" if entry.stderr else "stdout"
            record = {**shared, "source": source, "log": entry.data.decode(errors="replace")}
            if entry.ordinal:
                record["partial_message"], record["partial_id"] = "true", self._partial_id(entry)
                record["partial_ordinal"], record["partial_last"] = (
                    str(entry.ordinal),
                    str(entry.last).lower(),
                )
            seconds, ns = divmod(entry.at_ns, 10**9)
            events.append(
                (msgspec.msgpack.Ext(0, struct.pack(">II", seconds, ns)) if precise else seconds, record)
            )
        receipt = self._new_id().hex() if is_set(origin.log, "fluentd-request-ack") else ""
        option = {"chunk": receipt} if receipt else {}
        return Messages([msgspec.msgpack.encode((origin.tag, events, option))], receipt.encode())

    def _gelf(self, entries: Sequence[Entry]) -> Messages:
        """GELF 1.1: JSON that ends with a zero byte over TCP, and is compressed and split into chunks over UDP."""
        origin = self._origin
        chosen = {"_" + name.removeprefix("_"): value for name, value in origin.attributes.items()}
        shared = {
            "version": "1.1",
            "host": origin.host,
            **{name: value for name, value in chosen.items() if name != "_id"},  # which GELF forbids
            "_container_id": origin.container_id,
            "_container_name": origin.container_name,
            "_image_id": f"sha256:{origin.image_id}",
            "_image_name": origin.image_name,
            "_command": " ".join(origin.command),
            "_tag": origin.tag,
            "_created": self._created,
        }
        texts = [
            msgspec.json.encode(
                {
                    **shared,
                    "short_message": entry.data.decode(errors="replace"),
                    "timestamp": entry.at_ns // 10**6 / 1000,
                    "level": entry.severity,
                }
            )
            for entry in entries
        ]
        if self._address.scheme == "tcp":
            return Messages([text + b"\0" for text in texts])
        chunked = [self._gelf_datagrams(text) for text in texts]
        return Messages([each for chunks in chunked for each in chunks], too_large=chunked.count([]))

    def _gelf_datagrams(self, data: bytes) -> list[bytes]:
        kind = self._options.get("gelf-compression-type", "gzip")
        if kind != "none":
            level = int(self._options.get("gelf-compression-level", "1"))
            data = zlib.compress(data, level, zlib.MAX_WBITS + (16 if kind == "gzip" else 0))
        if len(data) <= _GELF_DATAGRAM_BYTES:
            return [data]
        chunks = [data[at : at + _GELF_CHUNK_BYTES] for at in range(0, len(data), _GELF_CHUNK_BYTES)]
        if len(chunks) > _GELF_CHUNKS_MAX:
            return []
        head = b"\x1e\x0f" + self._new_id()
        return [head + bytes((number, len(chunks))) + chunk for number, chunk in enumerate(chunks)]


def _utc(at_ns: int) -> datetime:
    return datetime.fromtimestamp(at_ns // 10**9, UTC).replace(microsecond=at_ns % 10**9 // 1000)


def _word(text: str) -> str:
    """Make a field of syslog's header, which has printable ASCII and no space."""
    return re.sub(r"[^!-~]", "_", text) or "-"


def _journal_name(name: str) -> str:
    return re.sub(r"[^A-Za-z0-9]", "_", name).upper().lstrip("_")


def _is_free(name: str) -> bool:
    """Whether a label or variable may become this field: not one that we send, or that journald acts on."""
    taken = ("MESSAGE", "MESSAGE_ID", "PRIORITY", "OBJECT_PID")
    return bool(name) and name not in taken and not name.startswith(("SYSLOG_", "CONTAINER_PARTIAL_"))


def _journal_field(name: str, value: bytes) -> bytes:
    return name.encode() + b"\n" + struct.pack("<Q", len(value)) + value + b"\n"
