"""A cluster of the planners with the leader's notifier, and receivers that keep what they get."""

from collections import defaultdict
from collections.abc import Callable
from random import Random

from msgspec.structs import replace

from covey.model.objects import Cluster
from covey.model.problem import ClusterProblem
from covey.model.specs import ClusterSpec, StoredFileSpec
from covey.model.states import FileKind
from covey.problems.facts import ProblemFacts
from covey.problems.listing import find_problems
from manager.api.status.current_problems import StoreView
from manager.control.clusters import update_cluster
from manager.control.files.changes import create_file, update_file
from manager.notifications.messages import Message
from manager.notifications.notifier import Delivery, DeliveryResult, Notifier
from manager.notifications.runner import LOOK_S
from manager.store.lookup import find_file
from tests.support.planners.data_cluster import DataCluster

HOOK, MAIL, HEARTBEAT = "json://hook.test/s3cret", "mailto://u:s3cret@mail.test", "https://beat.test/s3cret"
SECRET = StoredFileSpec(kind=FileKind.SECRET, name="alerts")


class NotifiedCluster(DataCluster):
    """`invented` adds to the problems. `errors` are those of receivers, by URL.

    Those in `hanging` never answer; of those in `partial`, some recipients get the message despite an error.
    """

    def __init__(self, text: str = HOOK) -> None:
        super().__init__()
        self.invented: Callable[[], list[ClusterProblem]] = list
        self.errors, self.hanging, self.partial = dict[str, str](), set[str](), set[str]()
        self.can_store = True
        self.attempts = list[Delivery]()
        self.got = defaultdict[str, list[Message]](list)
        self.write(lambda draft: create_file(draft, SECRET, text.encode(), Random(1), 0))
        self.configure(notify_secret="alerts")
        self.notifier = Notifier(self.tables)

    def configure(self, **settings: object) -> None:
        (cluster,) = self.tables.all(Cluster)
        spec = replace(ClusterSpec(), **settings)
        self.write(lambda draft: update_cluster(draft, cluster.meta.version, spec))

    def set_urls(self, text: str, spec: StoredFileSpec = SECRET) -> None:
        file = find_file(self.tables, FileKind.SECRET, "alerts")
        self.write(lambda d: update_file(d, file.id, file.meta.version, spec, text.encode(), self.rng, 0))

    def problems(self) -> list[ClusterProblem]:
        return [*find_problems(ProblemFacts(StoreView(self.tables), self.now_ns())), *self.invented()]

    def elect(self) -> None:
        self.notifier = Notifier(self.tables)

    def look(self) -> None:
        for delivery in self.notifier.plan(self.tables, self.problems(), self.now_ms, self.now_ns()):
            url = delivery.receiver.url
            self.attempts.append(delivery)
            if url not in self.hanging:
                self.got[url] += [] if url in self.errors.keys() - self.partial else [delivery.message]
                result = DeliveryResult(self.errors.get(url, ""), url in self.partial)
                self.notifier.finish(delivery, result, self.now_ns())
        if self.can_store and not self.notifier.is_stored(self.tables):
            self.write(self.notifier.write)

    def watch(self, seconds: float, *, plans: bool = True) -> list[str]:
        """Let time pass, and return the titles that the webhook gets meanwhile. Without `plans`, no task changes."""
        before = len(self.got[HOOK])
        for _ in range(round(seconds / LOOK_S)):
            if plans:
                self.run(LOOK_S, step_ms=500)
            else:
                self.now_ms += int(LOOK_S * 1000)
            self.look()
        return [each.title.partition(": ")[2] for each in self.got[HOOK][before:]]
