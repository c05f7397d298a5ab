"""Keys, certificates and join tokens.

Every node has a key (EC P-256), which never leaves it, and a certificate from the root of the cluster. The
certificate contains the node's id (CN), its cluster (O) and its role (OU). A manager's certificate also has the
DNS name `manager.covey.internal`, which clients of a manager require. Only managers' certificates are valid for
servers.

* `certificates`: the root certificate, signing requests and node certificates.
* `remote_certificates`: certificates of people who operate the cluster from another machine.
* `validity`: why a certificate is not valid now, in words.
* `supplied_root`: checks a root that people supply for a rotation.
* `tokens`: join tokens, `COVEY-1-<digest of the root>-<secret>`.
* `unlock_keys`: the keys of autolock, `SWMKEY-1-<secret>`.
* `node_identity`: the three files of a node, `STATE/identity/{key.pem,root.pem,certificate.pem}`. The certificate
  is written last, and a host is a member if and only if it exists. Without it, a join was not completed.

Everything here is pure, except that new keys use the randomness of the operating system. Times are arguments, in
UTC nanoseconds.
"""

from .certificates import (
    MANAGER_NAME,
    Identity,
    PeerCertificate,
    RootAuthority,
    create_request,
    create_root,
    new_key,
    node_id_of,
    read_certificate,
    sign_request,
)
from .node_identity import NodeIdentity
from .tokens import JoinToken, make_token, parse_token, root_digest

__all__ = [
    "MANAGER_NAME",
    "Identity",
    "JoinToken",
    "NodeIdentity",
    "PeerCertificate",
    "RootAuthority",
    "create_request",
    "create_root",
    "make_token",
    "new_key",
    "node_id_of",
    "parse_token",
    "read_certificate",
    "root_digest",
    "sign_request",
]
