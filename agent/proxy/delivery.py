"""The parts of HAProxy's configuration that decide what happens when a task or a client goes away. Pure.

A client sends a request again, unasked, if it is told that nobody has read it: by REFUSED_STREAM in HTTP/2 (RFC 9113,
8.7), or by the silent end of a connection that it has used before. HAProxy tells it so

* if a connection to a task that had served a request ends without an answer. So each request gets a new connection;
* in 2.6.12, Debian 12's, also if a new one does. There a script answers in the task's place. It must not run in later
  versions, which do not need it: with 3.0 it makes HAProxy loop for ever on an invalid answer;
* before 3.0, if a task ends while the body is still being sent to it. No rule runs then. But a stream that has had an
  interim answer is not called refused, so those requests get one. gRPC's clients fail on an interim answer, so their
  calls, which state no length, get none and may be repeated.

A new connection doubles the proxy's processor time for a small request. Reusing connections for GET would not do, as a
GET can crash a task too. Nor would turning HTTP/2 off, as clients also repeat a request when a kept HTTP/1.1 connection
ends. Versions between 2.6.12 and 3.0 are not tested.
"""

from covey import limits

from .tallies import UNANSWERED_RULES

_PROBES, _PROBE_PERIOD_S = 5, 2

DELIVERY_DEFAULTS = f"""\
    # Only a request that no task has got is sent again, and then to another task.
    retries 3
    option redispatch 1
    http-reuse never
    option http-server-close
    # The task's connection is closed when the client's is.
    option abortonclose
    # A host that has lost power sends no reset. This notices it also while no manager answers.
    option srvtcpka
    srvtcpka-idle {limits.proxy_unreachable_s - _PROBES * _PROBE_PERIOD_S}s
    srvtcpka-intvl {_PROBE_PERIOD_S}s
    srvtcpka-cnt {_PROBES}
"""

DELIVERY_RULES = """\
    # An HTTP/2 connection to a task would stay as long as the client's. It would hold up a drain, and outlive its server.
    max-session-srv-conns 0
.if version_before(3.0)
    acl has_more_body req.body_len,sub(txn.body_size) lt 0
    acl has_more_body req.fhdr(transfer-encoding) -m found
    http-request set-var(txn.body_size) req.fhdr(content-length)
    http-request early-hint via "2 covey" if { fc_http_major eq 2 } has_more_body
.endif
    http-request set-var(txn.sent_ms) date(0,ms)
"""
"""These come last, for requests that go to a task."""

BACKEND_DELIVERY = f"""\
.if version_before(2.8)
    tcp-response inspect-delay 24d
    tcp-response content accept if {{ res.len gt 0 }}
{UNANSWERED_RULES}.endif
.if version_before(2.6.13)
    tcp-response content lua.unanswered
.endif
"""
"""The rules after `accept` are reached when the task's connection has ended, or timed out, without a valid answer."""
