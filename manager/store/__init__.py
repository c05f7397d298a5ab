"""The store: the cluster's state in memory, made durable by a log.

`Tables` hold every object by kind and id, with indexes (`view.BY_NAME`, `view.BY_SERVICE` ...). To change something,
take a `Draft`, read and write it like the store (it sees its own writes), and pass its `Transaction` to
`Store.commit`:

    draft = store.draft()
    service = draft.find(Service, BY_NAME, "web")[0]
    draft.put(replace(service, pending_delete=True))
    await store.commit(draft.transaction())      # Conflict, if the service changed meanwhile

    await store.update(lambda draft: ...)        # the same, retried after a conflict

A transaction is data: the objects that result, and the versions it expects. It becomes one entry of the log. Once the
entry is durable it is applied, and only then does `commit` return. Applying is a pure function of the tables and the
entry, so all managers that apply the same log have the same tables. If an expected version has changed, every manager
refuses the whole entry. So many transactions can be in flight, and none needs a lock.

Planners can be tested without a log or an event loop: `tables = Tables()`, `draft = Draft(tables)`, and
`tables.commit(draft.transaction())`.

`Store.watch()` gives every later commit, in order and without a gap. Read the store right after it, without awaiting
in between, and you have a snapshot and everything that follows. A watcher that does not keep up gets `Lagged`, and
must read the store again.

Rules:

* Objects are immutable. `meta.version` is the index of the log entry that last wrote the object. A transaction names
  the version of each object that it puts or deletes; 0 if it must not exist yet.
* Names of services and networks are unique, ignoring case; that is checked when an entry is applied. An object that
  waits to be deleted (`pending_delete`) has given up its name, and is not found by it.
* Time is part of the entry, from whoever proposed it. Applying reads no clock.
* An entry is acknowledged only when it would survive a power loss. If the log fails, the store stops: it still
  answers reads, and every write fails with the reason.
* An entry is limited to `limits.entry_bytes_max`.
* Only the leader commits (elsewhere: `NotLeader`), and it decides only once it has applied everything up to
  `leader_status.ready_index`. Any manager answers reads; for a linearizable read call `Store.barrier()` first.
* A manager that was away for long may get a whole snapshot. It replaces the tables, and watchers get `Lagged`.

Until an upgraded cluster has stored its volumes and bindings, readers get derived ones (`shown_volumes`).

`lookup` finds the object that an id or a name means. `log/` has the interface of the log, and its implementations. In
this package only `store` waits; it decides nothing.

A new index is a constant in `view`, and a line in `KEYS` for each kind of object. A new kind of object needs:

1. a struct with `id` and `meta` in `covey/model/objects.py`, listed in `KINDS` and `Object`, and its message;
2. the next number in `TAGS` of `kinds`, which never changes, and its indexes in `KEYS`;
3. its level in `KINDS_SINCE` of `covey/feature_level.py`;
4. something that deletes it when its owner is removed, and its rules in `manager/leader/invariants.py`;
5. if agents need it: `assignments.py` and `dirty_set.py` in `manager/dispatcher`, and
   `agent/tasks/assignment_cache.py`.
"""
