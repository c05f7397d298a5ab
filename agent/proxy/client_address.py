"""The rules of HAProxy's configuration that find out who the client is, and tell the task. Pure.

They come first. Later rules use the variable `txn.client`, never `src` or a header. It is an address: that of the
connection, or if that is a trusted load balancer's, the last one in `X-Forwarded-For` that is not trusted. What stands
before it there was written by the client.

Only the last ten addresses of that header are looked at. The task gets them all in one line, with the balancer's
own added. A trusted balancer's `X-Forwarded-Proto: https` prevents the redirect to HTTPS.
"""

TRUSTED = "trusted.map"
"""The subnets of trusted load balancers."""
PROXIED = "proxied.map"
"""The subnets whose connections begin with the PROXY protocol. Its address then counts as the connection's."""

_HOPS = range(1, 11)  # HAProxy counts no further from the end of a header
_LIST = "x-forwarded-for"

_TRUST = f"""\
    tcp-request connection expect-proxy layer4 if {{ src,map_ip({PROXIED}) -m found }}
    http-request set-var(txn.trusted) src,map_ip({TRUSTED})
    acl trusted var(txn.trusted) -m found
    # Many frameworks read _ as -.
    http-request del-header '^(forwarded|x[-_]real[-_]ip|x[-_]forwarded[-_].*)$' -m reg unless trusted
    http-request del-header '^(x_real[-_]ip|x-real_ip|x_forwarded[-_]for|x-forwarded_for)$' -m reg if trusted
    http-request set-var(txn.client) src
    http-request set-var-fmt(txn.list) %[src]
    http-request set-var(txn.hop) src if trusted
    acl forwards var(txn.hop),map_ip({TRUSTED}) -m found
"""


def _follow(hop: int) -> str:
    """Go one entry back. It may have brackets and a port. One that is no address, such as `unknown`, ends the search."""
    return f"""\
    http-request set-var(txn.hop) req.hdr({_LIST},-{hop}),ltrim([),field(1,]) if trusted forwards
    http-request set-var(txn.client) var(txn.hop),ipmask(32,128) if trusted
"""


def _join(line: int) -> str:
    """Several lines of a header are one list (RFC 9110, 5.3), but many programs read only the first."""
    present = f"if trusted {{ req.fhdr_cnt({_LIST}) ge {line} }}"
    return (
        f'    http-request set-var-fmt(txn.list) "%[req.fhdr({_LIST},-{line})], %[var(txn.list)]" {present}\n'
    )


_HEADERS = f"""\
    http-request set-header x-real-ip %[var(txn.client)]
    http-request set-header {_LIST} %[var(txn.list)]
    http-request set-header x-forwarded-proto %[ssl_fc,iif(https,http)] unless {{ req.fhdr(x-forwarded-proto) -m found }}
    http-request set-header x-forwarded-host %[req.fhdr(host)] unless {{ req.fhdr(x-forwarded-host) -m found }}
"""

CLIENT_RULES = "".join((_TRUST, *map(_follow, _HOPS), *map(_join, _HOPS), _HEADERS))
