"""The certificates of routes, and what issues them."""

from covey.model.objects import AcmeSettings
from covey.model.route_certificates import AcmeRegistration, CertificateStatus, DnsChallenges
from covey.v1 import route_certificates_pb2 as pb
from covey.wire.channel import Channel
from covey.wire.codec import from_message, to_message
from covey.wire.method import RequestT, ResponseT, Unary
from covey.wire.services import RouteCertificatesService as Calls

from .older_managers import require_known_options
from .retry import NOT_DONE, change_once, retry_unavailable


class RouteCertificates:
    """Typed calls about the certificates of routes. The channel is to a manager (`ClusterClient.channel`)."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel

    async def _call(self, method: Unary[RequestT, ResponseT], request: RequestT) -> ResponseT:
        return await retry_unavailable(lambda: self._channel.call(method, request), NOT_DONE)

    async def _change(self, method: Unary[RequestT, ResponseT], request: RequestT) -> ResponseT:
        await require_known_options(self._channel, request)
        return await change_once(lambda: self._channel.call(method, request))

    async def statuses(self) -> dict[str, CertificateStatus]:
        """Return the status of each host that has a route with HTTPS."""
        answer = await retry_unavailable(
            lambda: self._channel.call(Calls.list_route_certificates, pb.ListRouteCertificatesRequest())
        )
        return {each.host: from_message(each, CertificateStatus) for each in answer.statuses}

    async def root(self) -> str:
        """Return the cluster's root for routes as PEM. It is made if there is none yet, which viewers may not do."""
        if pem := (await self._call(Calls.get_route_root, pb.GetRouteRootRequest())).certificate_pem:
            return pem
        return (await self._change(Calls.create_route_root, pb.CreateRouteRootRequest())).certificate_pem

    async def acme(self) -> tuple[AcmeSettings, str] | None:
        """Return the settings and the URL of the account; None if ACME is off."""
        answer = await self._call(Calls.get_acme, pb.GetAcmeRequest())
        if not answer.HasField("settings"):
            return None
        return from_message(answer.settings, AcmeSettings), answer.account_url

    async def dns_challenges(self) -> DnsChallenges:
        """Return which zones are proved by DNS. Records may be left to remove also while ACME is off."""
        return from_message((await self._call(Calls.get_acme, pb.GetAcmeRequest())).dns, DnsChallenges)

    async def enable_acme(self, registration: AcmeRegistration) -> AcmeSettings:
        """Register at an ACME CA, which then issues all certificates that are not from secrets."""
        answer = await self._change(Calls.enable_acme, to_message(registration, pb.EnableAcmeRequest))
        return from_message(answer.settings, AcmeSettings)

    async def disable_acme(self) -> None:
        """Forget the account. Its certificates serve until they end."""
        await self._change(Calls.disable_acme, pb.DisableAcmeRequest())

    async def renew(self, host: str) -> None:
        """Have a host get a new key and certificate now. It does not wait for them."""
        await self._change(Calls.renew_route_certificate, pb.RenewRouteCertificateRequest(host=host))
