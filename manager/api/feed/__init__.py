"""The change feed: all changes of the cluster's state, in order, for readers on any manager.

* `history`: the latest commits, which all readers share. So a slow reader costs no memory; it misses changes, and is
  told so.
* `feed_server`: serves `WatchChanges`.

All managers apply the same log, so a reader can go on with another manager: it names the last version that it has.
"""
