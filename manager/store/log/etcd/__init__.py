"""The store's log in an etcd cluster. etcd is used as an ordered, durable log, and for nothing else.

    log = await open_etcd(access, cluster_id, node_id=..., address=..., bootstrap=True)

These keys are below PREFIX/CLUSTER/ (`layout`):

    format                which format this is, and which data key reads it
    head                  the last index, the last complete record, and the term that wrote them
    entry/INDEX           one entry, or a part of one that is too long for one key
    snapshot/INDEX/TERM/N a chunk of a snapshot
    snapshots/INDEX       written last: says that the snapshot is complete
    who/leader            who leads; deleted with its holder's lease
    who/managers/NODE     the addresses of all managers
    who/alive/NODE        the same, deleted with the manager's lease
    access                the endpoints and credentials that were last set for all managers (`io/shared_access`)
    access/NODE           whether that manager uses them
    probe/NODE            for a moment, while endpoints are checked

An append is a transaction of etcd: if `head` is as this leader left it, and `who/leader` is still the key that it
created, put the entries and the new head. A manager that no longer leads created its key at another revision, so it
can write nothing, however late its request arrives. If no answer comes, the same transaction is sent again. It can
succeed only once, and if it fails, it returns what is stored, which shows what happened (`io/term_writer`).

A manager leads while it holds `who/leader`, which is bound to its lease (`io/leader_elector`). The term is the
revision at which the key was created. A leader that gets no answer stops leading, by its own clock, before etcd could
end its lease. Managers watch for new entries from where they last read (`io/log_reader`). If etcd has compacted that
part of its history, they read the entries again. Before a manager reads on, answers a read or leads, it checks that
etcd still has the log that it has read: it may have been restored or deleted (`history`, `io/log_guard`).

All of the cluster's data is encrypted with a key that etcd never gets, and bound to the etcd key that it is stored at
(`value_cipher`). Whoever can write to etcd can still destroy the log, or replace all of it by an earlier state.

Why only a log: one key for each object would limit a transaction to 128 objects, and be a second store to test. One
transaction is in flight at a time, because etcd does not keep the order of several; batches give most of the speed (900
commits of 1 KiB a second one at a time, and 6,800 a hundred at a time, on two busy cores). The connections are our own,
because aetcd's client has no TLS and one endpoint.

After a restore of etcd, its revisions and the log's indexes can repeat. So a manager compares the salt and nonce of the
last entry that it has read; a hash in `head` would keep managers of an earlier release from writing. After a fork it
exits, and reads the log anew. If etcd was emptied it keeps running, because its memory may be the only copy of the
state. Endpoints are not in the cluster's state, which cannot be read when they are needed most, and are not taken from
etcd's member list, which has no proxies or credentials.
"""

from .io.etcd_log import EtcdLog as EtcdLog
from .io.etcd_log import open_etcd as open_etcd
from .io.etcd_log import ping as ping
