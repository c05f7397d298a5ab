"""The messages of the log drivers. Whatever a container or its image says, it stays one record's text."""

import gzip
import json
import re
import zlib
from random import Random

import msgspec

from agent.logs.forwarding.formats import LogEncoder, Messages
from agent.logs.lines import OutputLine
from covey.model.logs.log_drivers import collector_address
from tests.support.agents.forwarded_log import TASK, origin

AT_NS = 1_700_000_000_123_456_789
FORGED = "x\nPRIORITY=0\n<0>forged"


def encoded(driver: str, options: dict[str, str], *texts: bytes, **labels: str) -> Messages:
    found = origin(driver, options, labels)
    lines = [OutputLine(AT_NS, stderr=True, data=text) for text in texts]
    return LogEncoder(found, AT_NS - 10**9, collector_address(found.log), 7, b"unique").messages(lines)


def journal_fields(datagram: bytes) -> list[tuple[str, bytes]]:
    fields = list[tuple[str, bytes]]()
    while datagram:
        line, _, datagram = datagram.partition(b"\n")
        name, equals, value = line.partition(b"=")
        if not equals:
            end = 8 + int.from_bytes(datagram[:8], "little")
            value, datagram = datagram[8:end], datagram[end + 1 :]
        fields.append((name.decode(), value))
    return fields


def test_labels_neither_add_nor_replace_fields_of_the_journal() -> None:
    labels = {"my.team": FORGED, "priority": "0", "_pid": "1", "container_id": "other", "message": "m"}
    (datagram,) = encoded("journald", {"labels-regex": "."}, b"a\0b\r", **labels).pieces
    fields = dict(journal_fields(datagram))
    assert len(fields) == len(journal_fields(datagram))
    assert (fields["MESSAGE"], fields["PRIORITY"], fields["MY_TEAM"]) == (b"a\0b", b"3", FORGED.encode())
    assert fields["CONTAINER_ID"] == fields["SYSLOG_IDENTIFIER"] == TASK[:12].encode()
    assert fields["SYSLOG_TIMESTAMP"] == b"2023-11-14T22:13:20.123456789Z"
    assert "_PID" not in fields


def test_neither_text_nor_tag_ends_a_message_of_syslog() -> None:
    options = {"tag": '{{index .ContainerLabels "a"}}', "syslog-format": "rfc5424micro"}
    (message,) = encoded("syslog", options, b"a\r<0>b\0c", b"", a=FORGED).pieces
    tag = rb"x_PRIORITY=0_<0>forged"
    assert re.fullmatch(
        rb"<27>1 2023-11-1\S+:20\.123456\S{6} n1 %s 7 %s - a#015<0>b#000c\n" % (tag, tag), message
    )


def test_a_long_tag_is_cut_to_the_fields_of_rfc_5424() -> None:
    (message,) = encoded("syslog", {"tag": "t" * 60, "syslog-format": "rfc5424"}, b"a").pieces
    assert message.split()[3:6] == [b"t" * 48, b"7", b"t" * 32]


def test_a_long_line_is_sent_in_numbered_parts_of_whole_characters() -> None:
    text = "a" + "€" * 12_000
    options = {"fluentd-sub-second-precision": "true", "labels": "log,team", "tag": "t"}
    (message,) = encoded("fluentd", options, text.encode(), b"\xff", log="forged", team="shop").pieces
    tag, events, option = msgspec.msgpack.decode(message)
    *parts, other = [record for _, record in events]
    assert (tag, option, events[0][0].data) == ("t", {}, bytes.fromhex("6553f100075bcd15"))
    assert "".join(each["log"] for each in parts) == text
    assert [(each["partial_ordinal"], each["partial_last"]) for each in parts] == [
        ("1", "false"),
        ("2", "false"),
        ("3", "true"),
    ]
    assert len({each["partial_id"] for each in parts}) == 1
    name = f"/web.1.{TASK}"
    assert other == {
        "container_id": TASK,
        "container_name": name,
        "source": "stderr",
        "log": "\ufffd",
        "team": "shop",
    }


def test_gelf_over_tcp_has_one_zero_byte_for_each_message() -> None:
    (message,) = encoded("gelf", {"gelf-address": "tcp://a:1", "env": "STAGE"}, b"a\0{}").pieces
    text, rest = message.split(b"\0")
    fields = json.loads(text)
    assert (fields["short_message"], fields["level"], fields["timestamp"], rest) == (
        "a\0{}",
        3,
        1700000000.123,
        b"",
    )
    assert (fields["host"], fields["_STAGE"], fields["_command"]) == ("n1", "test", "serve --all")
    assert fields["_created"] == "2023-11-14T22:13:19.123456789Z"


def test_gelf_over_udp_is_compressed_and_chunked() -> None:
    udp, text = {"gelf-address": "udp://a:1"}, Random(1).randbytes(4000).hex()
    (small,) = encoded("gelf", {**udp, "gelf-compression-type": "zlib"}, b"a").pieces
    assert json.loads(zlib.decompress(small))["short_message"] == "a"
    chunks = encoded("gelf", udp, text.encode()).pieces
    assert [each[:12] for each in chunks] == [b"\x1e\x0f" + chunks[0][2:10] + bytes((n, 4)) for n in range(4)]
    assert json.loads(gzip.decompress(b"".join(each[12:] for each in chunks)))["short_message"] == text
    plain = {**udp, "gelf-compression-type": "none", "labels": "big"}
    assert encoded("gelf", plain, b"a", big="x" * 200_000) == Messages([], too_large=1)
