"""Communication between the processes of a cluster: gRPC, and who may call what.

* `codec`: converts model structs to protobuf messages and back, by field name.
* `method`: an RPC as data: its request, its response, the roles that may call it, and which managers serve it.
* `services`: all RPCs. A new one is a line in a proto file and an entry here. The stubs that protoc generates are
  not used, because they have no types.
* `server`: binds handlers to methods, and serves them on a unix socket, on the control port (mTLS) or on the
  bootstrap port (only the server has a certificate). A handler gets `(request, Caller)` and raises the errors of
  `covey.errors`.
* `gate`: what every call passes. It has `audit_lines` written, and holds viewers to their `viewer_shares`.
* `channel`: calls methods at one address. It returns the response or raises the errors of `covey.errors`.
* `authentication`: who is calling, according to a certificate or to a manager that forwards the call.
* `authorization`: the one place that decides whether a caller may call a method.
* `metadata`: what is sent along with messages.
* `accepted_risks`: lets a command show the risks that `--accept-risk` has accepted as notes.
* `receiving`: reads messages so that a cancelled reader leaks none.
* `request_features`: which feature level a request needs.
* `status`: converts our errors to gRPC statuses and back.
* `tls`: certificates for channels and ports.

Only TLS 1.3 is accepted. grpcio has no setting for this, but it reads the list of TLS 1.2 cipher suites from the
environment when it is first imported. With a single suite that no TLS 1.2 client offers (it needs a pre-shared
key), only TLS 1.3 is left. So this package must be imported before grpc, and raises an error if it was not.

The roles of a new method: `READERS` admits viewers, and needs a line in `tests/unit/wire/test_viewers.py`.
`STACK_READERS` and `DEPLOYERS` admit pipelines, and need rules in `manager/api/pipelines/calls.py`. Every method that
viewers may not call gets an audit line by itself; list one that only reads in `audit_lines`.
"""

import os
import sys

from covey.errors import Bug

_ONLY_TLS_1_3 = "ECDHE-PSK-CHACHA20-POLY1305"

if "grpc" in sys.modules and os.environ.get("GRPC_SSL_CIPHER_SUITES") != _ONLY_TLS_1_3:
    raise Bug("grpc was imported before covey.wire, so TLS 1.2 would be accepted: import covey.wire first")
os.environ["GRPC_SSL_CIPHER_SUITES"] = _ONLY_TLS_1_3
