"""The cluster as a whole: how it begins and is recovered, where its state is kept, and its root certificate.

* `bootstrap`: the initial content of the store.
* `recovery`: tells a manager to continue as the only one.
* `pause`: the pause after a restore.
* `store_access`: how managers reach etcd.
* `root_rotation`: which roots are trusted during a rotation.
"""
