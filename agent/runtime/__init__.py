"""Runs containers.

`runtime.py` has the interface. A `Container` says completely what to run: image layers, command, limits. A `Runtime`
creates, starts, signals, waits for and removes it. The runtime knows nothing of services, tasks or networks: a network
namespace is a path, and an image is a list of directories.

The implementations:

* `oci/`: conmon with runc or crun, over overlayfs. There is no daemon. A container outlives the agent, and the next
  agent takes it over from the records in `STATE/containers`.

Rules:

* All implementations pass the same tests (`tests/support/agents/runtime_contract.py`).
* An error of the user (a command that is not in the image, a bind source that is not on the host) raises a `Refused`.
  What the host cannot do for now (full disk, conmon missing) raises `Unavailable`.
* `remove` can be repeated, and removes unfinished containers, too.
* `exec` leaves nothing behind, whatever the command did and however it ended.
* An exit code that nobody saw is `None`, with the reason. It is never guessed.
"""
