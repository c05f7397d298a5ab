"""The calls to an ACME CA, by the package `acme`. They block, and return a failure instead of raising it.

The package's functions that wait for a result are not used: they cannot resume an order that another leader has begun.
"""

import ipaddress
import logging
import os
import re
import ssl
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from email.utils import parsedate_to_datetime
from typing import Any, TypeVar

import requests
from acme import challenges, client, crypto_util, errors, messages
from cryptography import x509
from josepy.b64 import b64encode
from josepy.interfaces import JSONDeSerializable
from josepy.jwa import ES256
from josepy.jwk import JWKEC

from covey.errors import FailedPrecondition, InvalidArgument
from covey.io.syscalls import memfd_create
from covey.model.objects import AcmeAccount, AcmeOrder, AcmeSettings
from covey.model.route_certificates import AcmeRegistration
from manager.certificates import problems
from manager.certificates.calls import (
    AdvanceOrder,
    AskForHint,
    CaAnswer,
    CaCall,
    CallFailed,
    HintReceived,
    OrderCompleted,
    OrderPending,
    OrderPlaced,
    PlaceOrder,
    RecordNeeded,
)
from manager.certificates.pem import read_keyed_certificate

REQUEST_TIMEOUT_S = 10  # to connect, and between the bytes of an answer
NONCE_ATTEMPTS = 3  # of two requests each. A CA may refuse any nonce (RFC 8555, 6.5)

R = TypeVar("R")

# Where Boulder and pebble name the address that they have dialled, if the challenge has no record of it.
_DIALLED = re.compile(r"^([0-9a-f.:]+): Fetching|dial tcp \[?([0-9a-f.:]+?)\]?:\d+: ")

log = logging.getLogger(__name__)
logging.getLogger("acme").setLevel(logging.INFO)  # below that, it logs whole requests


class _CaSession:
    """One account's requests to its CA. `retry_at_ns` is what the last answer has asked for, or 0."""

    def __init__(self, account: AcmeAccount, verify: Any) -> None:
        self.key = JWKEC.load(account.key_pem.encode())
        self.retry_at_ns = 0
        self.net = client.ClientNetwork(self.key, None, ES256, verify, "covey", REQUEST_TIMEOUT_S)
        self.net.session.hooks["response"].append(self._note_retry_after)
        if account.url:
            self.net.account = messages.RegistrationResource(uri=account.url, body=messages.Registration())
        self._directory_url = account.settings.directory_url

    def open(self) -> None:
        """Read the directory."""
        self.client = client.ClientV2(client.ClientV2.get_directory(self._directory_url, self.net), self.net)

    def post(self, url: str, body: JSONDeSerializable | None = None) -> requests.Response:
        """Send a signed request. Without a body, it reads."""
        for _ in range(NONCE_ATTEMPTS - 1):
            try:
                return self.net.post(url, body, new_nonce_url=self.client.directory["newNonce"])
            except messages.Error as error:
                if error.code != "badNonce":
                    raise
        return self.net.post(url, body, new_nonce_url=self.client.directory["newNonce"])

    def _note_retry_after(self, response: requests.Response, **_: object) -> None:
        value, self.retry_at_ns = response.headers.get("Retry-After", "").strip(), 0
        with suppress(ValueError, OverflowError):  # there is none, or it is neither seconds nor a date
            at_s = time.time() + int(value) if value.isdigit() else parsedate_to_datetime(value).timestamp()
            self.retry_at_ns = int(at_s * 1e9)


def make_call(call: CaCall) -> CaAnswer:
    """Make a call about a certificate."""

    def work(ca: _CaSession) -> CaAnswer:
        match call:
            case PlaceOrder(host):
                name = messages.Identifier(typ=messages.IDENTIFIER_FQDN, value=host)
                placed = ca.post(ca.client.directory["newOrder"], messages.NewOrder(identifiers=[name]))
                return OrderPlaced(placed.headers["Location"])
            case AdvanceOrder():
                return _advance(ca, call)
            case AskForHint(_, _, chain_pem):
                renew_at, next_at = ca.client.renewal_time(chain_pem.encode())
                renew_at_ns = max(1, int(renew_at.timestamp() * 1e9)) if renew_at is not None else 0
                return HintReceived(renew_at_ns, ca.retry_at_ns or int(next_at.timestamp() * 1e9))

    return _connected(call.account, work)


def register(wanted: AcmeRegistration, key_pem: str) -> AcmeAccount | CallFailed:
    """Register an account for a key, or give the one that it has the new address. Raises `FailedPrecondition`."""
    settings = AcmeSettings(wanted.directory_url, wanted.ca_pem, wanted.email)

    def work(ca: _CaSession) -> AcmeAccount:
        directory = ca.client.directory
        url, terms = directory["newAccount"], _printable(directory.meta.terms_of_service or "")
        if not wanted.agrees_to_terms:
            raise FailedPrecondition(f"read the CA's terms{terms and f' at {terms}'}, then add --agree-tos")
        binding = None
        if wanted.eab_key_id:
            bind = messages.ExternalAccountBinding.from_data
            binding = bind(ca.key.public_key(), wanted.eab_key_id, wanted.eab_key.rstrip("="), directory)
        contact = (f"mailto:{wanted.email}",) if wanted.email else ()
        new = messages.NewRegistration.from_data(
            contact=contact, external_account_binding=binding, terms_of_service_agreed=True
        )
        answer = ca.post(url, new)
        account_url = answer.headers["Location"]
        if answer.status_code == requests.codes.ok:  # it has existed, and is unchanged
            ca.net.account = messages.RegistrationResource(uri=account_url, body=messages.Registration())
            ca.post(account_url, messages.UpdateRegistration(contact=contact))
        thumbprint = b64encode(ca.key.thumbprint()).decode()
        agreed = AcmeSettings(wanted.directory_url, wanted.ca_pem, wanted.email, terms)
        return AcmeAccount(agreed, account_url, key_pem, thumbprint)

    return _connected(AcmeAccount(settings, key_pem=key_pem), work)


def _printable(url: str) -> str:
    return re.sub(r"[^!-~]", "", url)[: problems.DETAIL_CHARS_MAX]


def _connected(account: AcmeAccount, work: Callable[[_CaSession], R]) -> R | CallFailed:
    with ExitStack() as stack:
        # Without a CA file, the host's roots count, as for registries. requests would use its own.
        verify: str | bool = ssl.get_default_verify_paths().cafile or True
        if account.settings.ca_pem:  # requests takes only a path, and the disk may be full
            file = stack.enter_context(os.fdopen(memfd_create("acme-ca"), "w"))
            print(account.settings.ca_pem, file=file, flush=True)
            verify = f"/proc/self/fd/{file.fileno()}"
        ca = _CaSession(account, verify)
        stack.enter_context(ca.net.session)
        try:
            ca.open()
            return work(ca)
        except FailedPrecondition:
            raise
        except Exception as error:  # noqa: BLE001  the package raises anything for an answer that it does not expect
            return _failure(error, ca.retry_at_ns)


def _failure(error: Exception, retry_at_ns: int) -> CallFailed:
    if isinstance(error, messages.Error):
        code = _code(error)
        may_pass = code in ("serverInternal", "badNonce", "rateLimited", "orderNotReady")
        return CallFailed(code, _detail(error), not may_pass, retry_at_ns)
    if isinstance(error, requests.RequestException) and not isinstance(error, ValueError):
        cause: BaseException = error  # the outer ones quote the URL, whose path may be a secret
        while (inner := cause.__cause__ or cause.__context__) is not None:
            cause = inner
        is_untrusted = isinstance(cause, ssl.SSLCertVerificationError)
        return CallFailed(problems.UNTRUSTED if is_untrusted else problems.UNREACHABLE, str(cause))
    if isinstance(error, errors.ClientError) and error.args and isinstance(error.args[0], requests.Response):
        status = error.args[0].status_code
        code = (
            "serverInternal" if status >= 500 else "rateLimited" if status == 429 else problems.NOT_UNDERSTOOD
        )
        return CallFailed(code, f"HTTP status {status}", retry_at_ns=retry_at_ns)
    log.debug("the CA's answer is not understood", exc_info=error)
    return CallFailed(problems.NOT_UNDERSTOOD, f"{type(error).__name__}: {error}")


def _code(error: messages.Error) -> str:
    return str(error.typ).rpartition(":")[2]


def _detail(error: messages.Error) -> str:
    return str(error.detail or error.typ)  # the package does not check the types of fields


def _advance(ca: _CaSession, call: AdvanceOrder) -> CaAnswer:
    host, order = call.host, call.order
    state = messages.Order.from_json(ca.post(order.url).json())
    if state.status in (messages.STATUS_PENDING, messages.STATUS_INVALID):
        for url in state.authorizations or ():
            if (obstacle := _authorize(ca, call, url, state.status == messages.STATUS_PENDING)) is not None:
                return obstacle
    if state.status == messages.STATUS_READY:
        request = x509.load_pem_x509_csr(crypto_util.make_csr(order.key_pem.encode(), [host]))
        state = messages.Order.from_json(
            ca.post(state.finalize, messages.CertificateRequest(csr=request)).json()
        )
    if state.status == messages.STATUS_INVALID:
        if state.error is None:
            return CallFailed(problems.UNFINISHED, "the order is invalid, and the CA gave no reason", True)
        return CallFailed(_code(state.error), _detail(state.error), True)
    if state.status == messages.STATUS_VALID and state.certificate:
        return _checked(ca.post(state.certificate).content, host, order)
    return OrderPending(ca.retry_at_ns)


def _authorize(
    ca: _CaSession, call: AdvanceOrder, url: str, may_begin: bool
) -> CallFailed | RecordNeeded | None:
    """Ask the CA to validate, unless it has been asked. For HTTP, nodes need not be told: they answer any token."""
    kind = challenges.DNS01 if call.zones else challenges.HTTP01
    answer = ca.post(url).json()
    authorization = messages.Authorization.from_json(answer)
    for fields in answer["challenges"]:  # the package drops `validationRecord`
        challenge = messages.ChallengeBody.from_json(fields)
        if not isinstance(challenge.chall, kind):
            continue
        if may_begin and authorization.status == challenge.status == messages.STATUS_PENDING:
            if call.zones and not call.served_value:
                return RecordNeeded(challenge.chall.validation(ca.key))
            # step-ca validates before it answers, which can take 30 s. A later read finds its error.
            with suppress(requests.ReadTimeout):
                return _challenge_failure(
                    ca.post(challenge.uri, challenge.chall.response(ca.key)).json(), False
                )
        return _challenge_failure(fields, not may_begin or authorization.status == messages.STATUS_INVALID)
    if authorization.status == messages.STATUS_PENDING:
        return CallFailed(
            "rejectedIdentifier", f"it offers no challenge by {'DNS' if call.zones else 'HTTP'}", True
        )
    return None


def _challenge_failure(fields: dict[str, Any], is_final: bool) -> CallFailed | None:
    """Return why validation has failed. A challenge that is not finished can have an error, too (RFC 8555, 8.2)."""
    challenge = messages.ChallengeBody.from_json(fields)
    is_invalid = challenge.status == messages.STATUS_INVALID
    if challenge.error is None or challenge.status == messages.STATUS_VALID:
        return (
            CallFailed(problems.UNFINISHED, "the challenge is invalid, and the CA gave no reason", True)
            if is_invalid
            else None
        )
    code, detail = _code(challenge.error), _detail(challenge.error)
    if isinstance(challenge.chall, challenges.DNS01):
        code = code if code in ("caa", "serverInternal", "rateLimited") else problems.DNS_NOT_SEEN
    elif code in ("unauthorized", "rejectedIdentifier"):  # the second is step-ca's word for it
        code = problems.WRONG_ANSWER
    elif "could not resolve" in detail:  # pebble counts it as a failed connection
        code = "dns"
    return CallFailed(code, detail, is_final or is_invalid, address=_dialled(fields, detail))


def _dialled(challenge: dict[str, Any], detail: str) -> str:
    """Return the address to which the CA has tried to connect, if it says so."""
    records, found = challenge.get("validationRecord") or [{}], _DIALLED.search(detail)
    try:
        return str(
            ipaddress.ip_address(records[-1].get("addressUsed") or (found and (found[1] or found[2])) or "")
        )
    except ValueError:
        return ""


def _checked(chain: bytes, host: str, order: AcmeOrder) -> OrderCompleted | CallFailed:
    try:
        keyed, names = read_keyed_certificate(chain + b"\n" + order.key_pem.encode())
    except InvalidArgument as error:
        return CallFailed(problems.UNUSABLE, f"it {str(error).partition(';')[0]}", True)
    if host not in names:
        return CallFailed(problems.UNUSABLE, f"it is not for {host}", True)
    if keyed.expires_at_ns <= time.time_ns():
        return CallFailed(problems.UNUSABLE, "it has expired according to the leader's clock", True)
    return OrderCompleted(keyed)
