"""Images: pulls them, and finds the directories of their layers.

`images.py` has the interface. `Images.ensure(reference, auth)` returns a `LocalImage`: the directories of its layers,
and its configuration. An image that the node has needs no network. Any other is pulled once, however many tasks ask for
it at the same time.

The implementations: `store/` uses skopeo and containers/storage below `STATE/images`. This store is our own, so that a
`podman system prune` of a user does not reach it.

`blobs.py` keeps the original layers of the images that were loaded into the cluster. `cluster_blobs.py` fetches them
from their holders, and collects those that this node need not hold. `pushes.py` pushes them to registries.
`collection.py` decides which unused images are removed, and `signature_policy.py` which may run.
`policy_watcher.py` reports a policy that the node's skopeo cannot apply.

Rules:

* If a reference has a digest, exactly this manifest is pulled and looked up. A tag alone means what was pulled last by
  this name.
* Credentials are passed in a file that only root can read, never in a command line.
* Every error says which of four things is wrong: no such image, no permission, registry not reachable, wrong
  architecture.
"""
