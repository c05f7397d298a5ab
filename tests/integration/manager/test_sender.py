"""The process that sends notifications, with the real Apprise, an SMTP server and a webhook."""

import asyncio
import socket
from collections.abc import Iterable, Iterator
from pathlib import Path

import pytest

from manager.notifications.io.delivery import deliver, find_faults
from manager.notifications.messages import Message
from manager.notifications.notifier import DeliveryResult
from manager.notifications.receivers import Receiver
from tests.support.monitoring.receivers import TOKEN, Receivers, receivers
from tests.support.runs.campaign import in_campaign

MESSAGE = Message("Covey abc: Node w1 is down", "größer\n\nWhat to do: `covey node rm w1`", "failure")


@pytest.fixture
def inbox(tmp_path: Path) -> Iterator[Receivers]:
    with receivers(tmp_path) as running:
        yield running


async def deliver_all(wanted: Iterable[Receiver]) -> list[str]:
    return [each.error for each in await asyncio.gather(*(deliver(each, MESSAGE) for each in wanted))]


def test_mail_webhook_and_heartbeat_arrive(inbox: Receivers) -> None:
    heartbeat = Receiver("c", inbox.heartbeat.replace("//", "//u:p%40@"), is_heartbeat=True)
    all_three = (Receiver("a", inbox.hook), Receiver("b", inbox.mail), heartbeat)
    assert asyncio.run(deliver_all(all_three)) == ["", "", ""]
    (posted,), (mail,), (called,) = inbox.got("POST"), inbox.got("mail"), inbox.got("GET")
    assert (posted["title"], posted["message"], posted["type"]) == (MESSAGE.title, MESSAGE.body, "failure")
    assert (mail["title"], mail["message"].split()) == (MESSAGE.title, MESSAGE.body.split())
    assert called["login"] == "Basic dTpwQA=="


def test_a_failure_says_why_and_quotes_nothing(inbox: Receivers) -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        port = closed.getsockname()[1]
        wanted = {
            Receiver("", f"{inbox.hook}/status/403"): "it answers with HTTP status 403",
            Receiver("", f"{inbox.hook}/status/304"): "it answers with HTTP status 304",
            Receiver(
                "", f"{inbox.heartbeat}/status/404", is_heartbeat=True
            ): "it answers with HTTP status 404",
            Receiver(
                "", inbox.mail.replace(str(inbox.smtp_port), str(port))
            ): "its host refuses the connection",
            Receiver(
                "", inbox.hook.replace(str(inbox.http_port), str(port))
            ): "its host refuses the connection",
        }
        assert asyncio.run(deliver_all(wanted)) == list(wanted.values())


@pytest.mark.parametrize(
    "path", ["moved/301", *map(in_campaign, ("moved/302", "moved/303", "moved/307", "moved/308"))]
)
def test_a_redirect_to_another_page_is_a_failure(inbox: Receivers, path: str) -> None:
    both = [
        Receiver("", f"{inbox.hook}/{path}"),
        Receiver("", f"{inbox.heartbeat}/{path}", is_heartbeat=True),
    ]
    for error in asyncio.run(deliver_all(both)):
        assert f"a redirect (HTTP status {path[-3:]})" in error
    assert not inbox.file.read_text()


@pytest.mark.campaign
def test_a_redirect_to_the_same_page_is_followed_if_it_keeps_the_message(inbox: Receivers) -> None:
    hooks = [Receiver("", f"{inbox.hook}/slash/{status}") for status in (301, 308)]
    heartbeat = Receiver("", f"{inbox.heartbeat}/slash/301", is_heartbeat=True)
    dropped, kept, called = asyncio.run(deliver_all([*hooks, heartbeat]))
    assert "a redirect (HTTP status 301)" in dropped
    assert (kept, called) == ("", "")
    assert (inbox.titles("POST"), len(inbox.got("GET"))) == (["Node w1 is down"], 1)


@pytest.mark.campaign
def test_receivers_may_take_most_of_the_time_that_the_page_allows(inbox: Receivers) -> None:
    slow = [
        Receiver("", f"{inbox.hook}/slow/17"),
        Receiver("", f"{inbox.heartbeat}/slow/17", is_heartbeat=True),
        Receiver("", inbox.mail.replace(TOKEN, "slow17")),
    ]
    assert asyncio.run(deliver_all(slow)) == ["", "", ""]
    assert [len(inbox.got(way)) for way in ("POST", "GET", "mail")] == [1, 1, 1]


@pytest.mark.parametrize(
    "recipients",
    [
        "to=left@example.test,ops@example.test",
        in_campaign("to=ops@example.test,left@example.test"),
        in_campaign("to=ops@example.test&cc=left@example.test"),
    ],
)
def test_mail_reaches_the_recipients_beside_a_refused_one(inbox: Receivers, recipients: str) -> None:
    url = inbox.mail.replace(f"to={TOKEN}@example.test", recipients)
    assert asyncio.run(deliver(Receiver("", url), MESSAGE)) == DeliveryResult(
        "only some of its recipients received it: the mail server refuses a recipient with status 550", True
    )
    assert [each["to"] for each in inbox.got("mail")] == ["ops@example.test"]


@pytest.mark.campaign
def test_mail_whose_only_recipient_is_refused_is_not_sent(inbox: Receivers) -> None:
    result = asyncio.run(deliver(Receiver("", inbox.mail.replace(TOKEN, "left")), MESSAGE))
    assert result == DeliveryResult("the mail server refuses a recipient with status 550")


@pytest.mark.campaign
def test_a_chat_reaches_the_topics_beside_a_refused_one(inbox: Receivers) -> None:
    url = f"ntfy://{inbox.host}:{inbox.http_port}/left/ops?mode=private"
    assert asyncio.run(deliver(Receiver("", url), MESSAGE)) == DeliveryResult(
        "only some of its recipients received it: it answers with HTTP status 403", True
    )
    assert [each["topic"] for each in inbox.got("POST")] == ["ops"]


@pytest.mark.campaign
def test_a_receiver_that_hangs_is_given_up_and_its_url_is_in_no_process_list(inbox: Receivers) -> None:
    def senders() -> list[bytes]:
        children = Path("/proc/thread-self/children").read_text().split()
        commands = {pid: Path(f"/proc/{pid}/cmdline").read_bytes() for pid in children}
        return [  # an ended child of an earlier test has no environment to read
            command + Path(f"/proc/{pid}/environ").read_bytes()
            for pid, command in commands.items()
            if b"io/sender.py" in command
        ]

    async def send() -> None:
        sending = asyncio.create_task(deliver(Receiver("", f"{inbox.hook}/drip"), MESSAGE, timeout_s=2))
        await asyncio.wait([sending], timeout=0.5)
        (shown,) = senders()
        assert TOKEN.encode() not in shown
        assert (await sending).error == "it does not answer in time"

    asyncio.run(send())
    assert senders() == []


def test_only_receivers_on_the_network_pass_the_check(inbox: Receivers, tmp_path: Path) -> None:
    (file := tmp_path / "template.json").write_text("{}")
    good = [
        inbox.hook,
        inbox.mail,
        f"discord://{'1' * 24}/{'t' * 64}",
        f"ntfy://127.0.0.1:{inbox.http_port}/topic",
    ]
    unknown = [f"nothing://{TOKEN}", inbox.heartbeat, "discord://", f"file://{file}"]
    local = ["syslog://", "dbus://", f"{good[2]}?template={file}", f"{inbox.mail}&pgppub={file}"]
    faults = asyncio.run(
        find_faults([Receiver(str(n), url) for n, url in enumerate((*good, *unknown, *local))])
    )
    assert [each[:14] for each in faults] == [
        *(f"{n}: Apprise does not"[:14] for n in range(4, 8)),
        *(f"{n}: it names a program"[:14] for n in range(8, 12)),
    ]
    assert TOKEN not in str(faults)
    assert not inbox.file.read_text()


def test_without_apprise_only_the_heartbeat_works(
    inbox: Receivers, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "apprise.py").write_text("raise ModuleNotFoundError")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    hook, heartbeat = asyncio.run(
        deliver_all([Receiver("", inbox.hook), Receiver("", inbox.heartbeat, is_heartbeat=True)])
    )
    assert "-m pip install apprise" in hook
    assert heartbeat == ""


def test_mail_does_not_wait_for_the_name_of_its_own_host(
    inbox: Receivers, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    silent_dns = "import socket, time\nsocket.gethostbyaddr = socket.gethostbyname = lambda _: time.sleep(60)"
    (tmp_path / "sitecustomize.py").write_text(silent_dns)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    assert asyncio.run(deliver(Receiver("", inbox.mail), MESSAGE)).error == ""
    assert inbox.titles("mail") == ["Node w1 is down"]


@pytest.mark.campaign
def test_a_slow_host_is_no_silent_receiver(
    inbox: Receivers, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "sitecustomize.py").write_text(
        "import time\nend = time.time() + 3\nwhile time.time() < end: pass"
    )
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    assert asyncio.run(deliver(Receiver("", inbox.hook), MESSAGE, timeout_s=2)).error == ""
    hanging = Receiver("", f"{inbox.hook}/hang")
    assert (
        asyncio.run(deliver(hanging, MESSAGE, timeout_s=100, total_s=1)).error == "it does not answer in time"
    )
