"""A store with routes, under a leader that plans certificates. The test plays the CA, and moves the clock."""

from collections.abc import Callable
from random import Random

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import (
    AcmeAccount,
    AcmeSettings,
    Cluster,
    Revision,
    RouteCertificate,
    Service,
    StoredFile,
)
from covey.model.route_certificates import CERTIFICATE_LABEL
from covey.model.specs import EndpointSpec, ServiceSpec, StoredFileSpec
from covey.parse.routes import route
from manager.certificates.authority import SECOND_NS, set_account
from manager.certificates.calls import (
    AdvanceOrder,
    CaAnswer,
    CaCall,
    DnsCall,
    HintReceived,
    OrderCompleted,
    OrderPlaced,
    PlaceOrder,
)
from manager.certificates.io.keys import KEYS
from manager.certificates.orders import Orders, begin_orders, record
from manager.certificates.pem import read_keyed_certificate
from manager.certificates.planner import CertificatePlanner
from manager.control.files.changes import create_file, remove_file, update_file
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.transaction import Commit
from tests.support.routes.host_certificates import host_certificate

DIRECTORY = "https://ca.test/directory"


class CertificateCluster:
    """`calls` are all that the CA got, each with its time; `ca` answers them."""

    def __init__(self, level: int = FEATURE_LEVEL) -> None:
        self.tables, self.now_ns, self.rng = Tables(), 1_800_000_000 * SECOND_NS, Random(1)
        self.commits = list[Commit]()
        self.calls = list[tuple[int, CaCall | DnsCall]]()
        self.ca: Callable[[CaCall | DnsCall], CaAnswer] = self.willing_ca
        self.are_nodes_ready = True
        self.lifetime_days = 90.0
        self.write(lambda draft: draft.put(Cluster(id="c", feature_level=level, volumes_migrated=True)))
        self.elect()

    def elect(self) -> None:
        self.planner, self.orders = CertificatePlanner(KEYS), Orders()

    def write(self, change: Callable[[Draft], object]) -> bool:
        draft = Draft(self.tables)
        change(draft)
        if transaction := draft.transaction():
            self.commits.append(self.tables.commit(transaction, self.now_ns))
        return bool(transaction)

    def route(self, *routes: str, login: str = "") -> ServiceSpec:
        """Give the one service these routes, and plan."""
        spec = ServiceSpec(
            name="web", endpoint=EndpointSpec(routes=tuple(map(route, routes)), route_login=login)
        )

        def change(draft: Draft) -> None:
            id, service = f"r{draft.index}", draft.get(Service, "web") or Service()
            draft.put(Revision(id=id, service_id="web", spec=spec))
            draft.put(Service(id="web", meta=service.meta, name="web", revision_id=id))

        self.write(change)
        self.plan()
        return spec

    def secret(self, name: str, *names: str, days: tuple[float, float] = (-1, 90), label: str = "") -> str:
        """Create or update a secret with a certificate, and plan. Returns the certificate."""
        certificate, key = host_certificate(*names, days=days, now_s=self.now_ns / 1e9)
        self.put_secret(
            StoredFileSpec(name=name, labels={CERTIFICATE_LABEL: label}), (certificate + key).encode()
        )
        return certificate

    def put_secret(self, spec: StoredFileSpec, data: bytes | None) -> None:
        file = next((each for each in self.tables.all(StoredFile) if each.spec.name == spec.name), None)
        if file is None:
            self.write(lambda draft: create_file(draft, spec, data or b"", self.rng, self.now_ns))
        else:
            self.write(
                lambda draft: update_file(
                    draft, file.id, file.meta.version, spec, data, self.rng, self.now_ns
                )
            )
        self.plan()

    def remove_secret(self, name: str) -> None:
        (file,) = (each for each in self.tables.all(StoredFile) if each.spec.name == name)
        self.write(lambda draft: remove_file(draft, file.id))
        self.plan()

    def acme(self, directory: str = DIRECTORY) -> None:
        """Turn ACME on, or with "" off."""
        account = AcmeAccount(AcmeSettings(directory), f"{directory}/account", KEYS.new_key(), "thumb")
        self.write(lambda draft: set_account(draft, account if directory else None, KEYS, self.now_ns))

    def plan(self) -> None:
        def change(draft: Draft) -> None:
            if self.planner.plan(draft, self.now_ns):
                begin_orders(draft, KEYS, lambda: self.are_nodes_ready, self.now_ns)

        while self.write(change):
            pass

    def step(self) -> bool:
        """Plan, and make the calls that are due. Returns whether there were any."""
        self.plan()
        calls = self.orders.take_calls(self.tables, self.now_ns)
        for call in calls:
            self.calls.append((self.now_ns, call))
            self.answer(call, self.ca(call))
        return bool(calls)

    def answer(self, call: CaCall | DnsCall, answer: CaAnswer) -> None:
        self.write(lambda draft: record(draft, call, answer, self.now_ns))
        self.orders.finished(call, answer, self.now_ns)

    def run(self, seconds: float, *, elect: bool = False) -> None:
        """Let time pass, waking only when the leader would. With `elect`, each step has a new leader."""
        end_ns = self.now_ns + int(seconds * SECOND_NS)
        while self.now_ns < end_ns:
            if not self.step():
                self.now_ns = min(end_ns, self.orders.wake_at_ns(self.tables, self.now_ns))
            if elect:
                self.elect()

    def skip(self, days: float) -> None:
        """Move the clock, then run for a moment."""
        self.now_ns += int(days * 86_400 * SECOND_NS)
        self.run(5)

    def willing_ca(self, call: CaCall | DnsCall) -> CaAnswer:
        if isinstance(call, PlaceOrder):
            return OrderPlaced(f"order/{len(self.calls)}")
        if not isinstance(call, AdvanceOrder):
            return HintReceived(0, self.now_ns + 6 * 3_600 * SECOND_NS)
        key = load_pem_private_key(call.order.key_pem.encode(), None)
        assert isinstance(key, ec.EllipticCurvePrivateKey)
        pair = host_certificate(call.host, days=(0, self.lifetime_days), key=key, now_s=self.now_ns / 1e9)
        return OrderCompleted(read_keyed_certificate("".join(pair).encode()).keyed)

    @property
    def ordered_s(self) -> list[int]:
        """When orders were placed."""
        return [at_ns // SECOND_NS for at_ns, call in self.calls if isinstance(call, PlaceOrder)]

    def of(self, host: str) -> RouteCertificate:
        found = self.tables.get(RouteCertificate, host)
        assert found is not None
        return found
