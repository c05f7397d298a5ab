"""The change feed: no gap and nothing twice, for readers who come late, come back, or are too slow."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import aclosing

import pytest
from msgspec.structs import replace

from covey.client.views import StateChange
from covey.errors import Conflict
from covey.model.objects import (
    Cluster,
    ClusterVersion,
    FileContent,
    JoinSecrets,
    Node,
    Revision,
    RootCa,
    StoredFile,
)
from covey.model.specs import ContainerSpec, RegistryAuth, ServiceSpec, TaskSpec
from covey.v1 import control_pb2 as pb
from covey.wire.codec import from_message
from covey.wire.method import Caller, Role
from manager.api.feed.feed_server import FeedServer
from manager.api.feed.history import CommitHistory
from manager.store.store import Store
from manager.store.transaction import Change, Commit
from tests.fakes.fake_log import FakeLog

Feed = Callable[..., AsyncIterator[StateChange]]


def play(story: Callable[[Store, Feed], Awaitable[None]]) -> None:
    async def main() -> None:
        store = await Store.start(FakeLog())
        await store.update(lambda draft: draft.put(Cluster(id="c", epoch=3)))
        server = FeedServer(store)
        running = asyncio.create_task(server.run())
        await asyncio.sleep(0)

        async def feed(**fields: object) -> AsyncIterator[StateChange]:
            request = pb.WatchChangesRequest(**fields)  # type: ignore[arg-type]
            async with aclosing(server._watch(request, Caller(Role.LOCAL))) as answers:
                async for answer in answers:
                    yield from_message(answer, StateChange)

        async with asyncio.timeout(30):
            await story(store, feed)
        await store.close()
        await running

    asyncio.run(main())


async def node(store: Store, name: str) -> None:
    await store.update(lambda draft: draft.put(Node(id=name)))


def names(change: StateChange) -> list[str]:
    return [each.after.node.id for each in change.changes if each.after and each.after.node]


async def take(changes: AsyncIterator[StateChange], number: int) -> list[StateChange]:
    """The next responses that have changes."""
    found: list[StateChange] = []
    while len(found) < number:
        change = await anext(changes)
        found += [change] if change.changes else []
    return found


def test_readers_hear_of_a_change_that_was_refused_when_it_was_applied() -> None:
    """Whoever waits for the version that a manager has applied would wait until something else changes."""

    async def story(store: Store, feed: Feed) -> None:
        reader = feed()
        assert (await anext(reader)).version == ClusterVersion(3, store.index)
        transaction = store.draft()
        transaction.put(Node(id="a"))
        refused = transaction.transaction()
        await node(store, "a")
        with pytest.raises(Conflict):
            await store.commit(refused)
        (created,) = await take(reader, 1)
        assert names(created) == ["a"]
        assert (await anext(reader)).version == ClusterVersion(3, store.index)
        await node(store, "b")
        assert names((await take(reader, 1))[0]) == ["b"]
        told = list[str]()
        async for change in feed(since_ns=1):
            if not change.changes:
                break
            told += names(change)
        assert told == ["a", "b"], "an empty response only comes once everything has been told"

    play(story)


def test_a_reader_who_comes_back_goes_on_where_it_was() -> None:
    async def story(store: Store, feed: Feed) -> None:
        reader = feed(since_ns=1)
        await node(store, "a")
        await node(store, "b")
        first, second = await take(reader, 2)
        assert [names(first), names(second)] == [["a"], ["b"]]
        assert first.version is not None
        after = {"epoch": first.version.epoch, "index": first.version.index}
        await node(store, "c")
        again = await take(feed(after=after), 2)
        assert [names(each) for each in again] == [["b"], ["c"]]
        assert not any(each.missed for each in again)

    play(story)


def test_objects_come_first_and_then_what_changes() -> None:
    async def story(store: Store, feed: Feed) -> None:
        await node(store, "a")
        reader = feed(objects=True)
        (first,) = await take(reader, 1)
        assert first.complete
        assert not first.missed
        assert names(first) == ["a"]
        assert (await anext(reader)).version == first.version, "it has everything"
        await node(store, "b")
        assert names((await take(reader, 1))[0]) == ["b"]
        for name in ("c", "d"):
            await node(store, name)
        await store.update(lambda draft: draft.delete(Node, "b"))
        await store.update(lambda draft: draft.delete(Node, "c"))
        (together,) = await take(reader, 1)
        assert names(together) == ["d"], "what came and went meanwhile is left out"
        assert [each.before.node.id for each in together.changes if each.before and each.before.node] == ["b"]
        assert together.version == ClusterVersion(3, store.index)

    play(story)


def test_copies_may_be_old_until_somebody_reads(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("manager.api.feed.feed_server.FEED_IDLE_REST_MS", 3_600_000)

    async def story(store: Store, feed: Feed) -> None:
        copy = feed(objects=True)
        for name in ("a", "b", "c"):
            await node(store, name)
            news = asyncio.ensure_future(take(copy, 1))
            if name == "c":
                assert not (await asyncio.wait([news], timeout=0.05))[0]
                await take(feed(since_ns=1), 1)
            assert names((await news)[0]) == [name]

    play(story)


def test_a_slow_reader_is_told_so_and_gets_everything_again(monkeypatch: pytest.MonkeyPatch) -> None:
    async def story(store: Store, feed: Feed) -> None:
        reader = feed(after={"epoch": 3, "index": store.index}, objects=True)
        await node(store, "a")
        assert names((await take(reader, 1))[0]) == ["a"]
        for number in range(5):
            await node(store, f"n{number}")
        (again,) = await take(reader, 1)
        assert (again.missed, again.complete) == (True, True)
        assert names(again) == ["a", *(f"n{number}" for number in range(5))]

    monkeypatch.setattr(CommitHistory.__init__, "__defaults__", (3,))
    play(story)


def test_a_version_of_another_epoch_is_worth_nothing() -> None:
    async def story(store: Store, feed: Feed) -> None:
        (first,) = await take(feed(after={"epoch": 2, "index": 1}, objects=True), 1)
        assert (first.missed, first.complete) == (True, True)

    play(story)


def test_a_copy_is_replaced_when_a_new_epoch_begins() -> None:
    async def story(store: Store, feed: Feed) -> None:
        reader = feed(after={"epoch": 3, "index": store.index}, objects=True)
        await node(store, "a")
        await take(reader, 1)
        await store.update(lambda draft: draft.put(replace(next(iter(draft.all(Cluster))), epoch=4)))
        (again,) = await take(reader, 1)
        assert (again.missed, again.complete, names(again)) == (True, True, ["a"])

    play(story)


def test_readers_hear_when_nothing_changes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("manager.api.feed.feed_server.FEED_PROGRESS_S", 0.01)

    async def story(store: Store, feed: Feed) -> None:
        change = await anext(feed())
        assert change == StateChange(version=ClusterVersion(3, store.index))

    play(story)


def test_nobody_reads_keys_credentials_or_secrets() -> None:
    private = "pa55word"
    container = ContainerSpec(image="img:1", registry_auth=RegistryAuth("ann", private))

    async def story(store: Store, feed: Feed) -> None:
        reader = feed(objects=True)
        await take(reader, 1)
        root = RootCa(key_pem=private)
        await store.update(
            lambda draft: [
                draft.put(item)
                for item in (
                    Cluster(id="d", root_ca=root, join_secrets=JoinSecrets(private, private)),
                    Revision(id="r", spec=ServiceSpec("web", task=TaskSpec(container=container))),
                    StoredFile(id="f"),
                    FileContent(id="f.1", file_id="f", data=private.encode()),
                )
            ]
        )
        seen = [*await take(reader, 1), *await take(feed(objects=True), 1)]
        assert private not in repr(seen)
        assert len(seen[0].changes) == 3

    play(story)


def test_a_history_knows_what_it_has_forgotten() -> None:
    history = CommitHistory(10, bound=2)
    for index in (11, 12, 14):
        history.add(Commit(index, at_ns=index, changes=()))
    assert history.after(10) is None
    assert [commit.index for commit in history.after(11) or ()] == [12, 14]
    assert history.after(14) == []
    assert history.index_before(14) == 12
    assert history.index_before(1) == 11


def test_the_history_keeps_fewer_commits_if_they_are_large_but_always_the_last(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("covey.limits.feed_changes_kept", 5)
    history = CommitHistory(0)
    for index, size, kept in ((1, 2, [1]), (2, 3, [1, 2]), (3, 1, [2, 3]), (4, 9, [4]), (5, 1, [5])):
        changes = tuple(Change(Node, None, Node(id=f"n{n}")) for n in range(size))
        history.add(Commit(index, at_ns=index, changes=changes))
        assert [commit.index for commit in history.after(history.start) or ()] == kept
