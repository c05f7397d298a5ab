"""The certificate authority: decides which hosts may join the cluster, and signs their certificates.

The root's key and the secrets of the two join tokens are in the `Cluster` object, which only managers have.

* `admission`: which role a token gives, which node and identity a request leads to, and how tokens are rotated.
* `own_certificate`: a manager signs its own certificate anew when that is not valid.
* `rotation`: the steps by which another root replaces the cluster's. `runner` takes them on the leader.
* `rate_limit`: how often one address, and all addresses together, may ask on the bootstrap port.
* `authority_server`: the RPCs. `Bootstrap` has a port of its own, for hosts without a certificate; `NodeCa` is on the
  control port, for nodes that renew theirs.

Three rules hold:

* A token is always compared with both secrets, in constant time.
* A refusal is logged with the address it came from, and never with the secret.
* A node's id belongs to its key. A host that asks again because it missed the answer is the same node, and it cannot
  use the other role's token then.
"""

from .admission import join_token, rotate_token
from .authority_server import AuthorityServer

__all__ = ["AuthorityServer", "join_token", "rotate_token"]
