"""The calls to the ACME CA (RFC 8555) and to DNS, and their results. Each is a few requests, and never polls."""

from msgspec import Struct

from covey.model.objects import AcmeAccount, AcmeOrder, ChallengeRecord, KeyedCertificate

from .dns_zones import DnsZone


class PlaceOrder(Struct, frozen=True):
    """Create an order at the CA. Commit the order before this call, and its URL before `AdvanceOrder`."""

    host: str
    account: AcmeAccount
    order: AcmeOrder


class AdvanceOrder(Struct, frozen=True):
    """Read an order, and do what its state asks for. Any leader may repeat this at any time.

    With `zones`, which are those of a secret, the host is proved by DNS: once all name servers have `served_value`.
    """

    host: str
    account: AcmeAccount
    order: AcmeOrder
    zones: tuple[DnsZone, ...] = ()
    served_value: str = ""


class AddRecord(Struct, frozen=True):
    """Have the provider add a record. Commit the record before this call."""

    host: str
    record: ChallengeRecord
    zone: DnsZone
    is_first: bool = False  # no earlier leader can have tried


class CheckRecord(Struct, frozen=True):
    """Ask all name servers of the zone for a record."""

    host: str
    record: ChallengeRecord
    zone: DnsZone


class RemoveRecord(Struct, frozen=True):
    """Have the provider remove a record, and see that it is gone. Without a `zone`, the credentials are lost."""

    host: str
    record: ChallengeRecord
    zone: DnsZone | None


class AskForHint(Struct, frozen=True):
    """Ask when a certificate should be renewed: ACME Renewal Information (ARI, RFC 9773)."""

    host: str
    account: AcmeAccount
    chain_pem: str


class OrderPlaced(Struct, frozen=True):
    """The CA has accepted the order."""

    url: str


class OrderPending(Struct, frozen=True):
    """The CA is validating or signing. It may have said when to ask again."""

    retry_at_ns: int = 0


class OrderCompleted(Struct, frozen=True):
    """The CA has issued a certificate, which fits the host and the key."""

    keyed: KeyedCertificate


class RecordNeeded(Struct, frozen=True):
    """The CA will look for a TXT record. It tells the `value`, and the name servers tell where that belongs."""

    value: str
    zone: str = ""
    name: str = ""


class RecordDone(Struct, frozen=True):
    """The record was added, is on all name servers, or was removed."""


class RecordMissing(Struct, frozen=True):
    """A name server lacks the record. After a removal: none has it, but the provider has reported an error."""

    detail: str
    only_unreachable: bool = False  # some servers have the record, and the others do not answer


class HintReceived(Struct, frozen=True):
    """The CA suggests `renew_at_ns`, or with 0 nothing. It wants to be asked again at `next_at_ns`."""

    renew_at_ns: int
    next_at_ns: int


class CallFailed(Struct, frozen=True):
    """A call has failed. `code` is ACME's type of error, or one of `problems`; `address` is what the CA has dialled.

    Unless it `ends_order`, the same order can still succeed.
    """

    code: str
    detail: str = ""
    ends_order: bool = False
    retry_at_ns: int = 0
    address: str = ""
    wrote_nothing: bool = False  # a change of DNS has certainly not been made


CaCall = PlaceOrder | AdvanceOrder | AskForHint
DnsCall = AddRecord | CheckRecord | RemoveRecord
CaAnswer = (
    OrderPlaced
    | OrderPending
    | OrderCompleted
    | HintReceived
    | RecordNeeded
    | RecordDone
    | RecordMissing
    | CallFailed
)
