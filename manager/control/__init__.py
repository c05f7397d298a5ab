"""The control API: checks what people and tools ask of a cluster, and turns it into transactions.

* `covey.validation` checks specs by themselves.
* `feasible` refuses services that cannot run on the nodes that exist.
* `dryrun` shows what a change would do; `diagnostics` explains what services wait for.
* `lost_nodes` finds a lost node and the slots that had data there. `node_recovery` plans their switches and restores, and
  `recovery_choice` says which of them is the newer.
* `visible` takes keys and credentials out of the objects that callers get.
* `clusters`, `nodes` and `rebalancing` change a draft of the store as a request asks. `control_server` serves these
  requests, on the control port and on the local socket.
* `services`, `stacks`, `one_offs`, `networks`, `volumes` and `files` (secrets and configs) do the same for their subject,
  each with a `*_server.py` of its own.

A request is checked completely before anything is stored. What cannot be checked here (can a node pull the image? is the
port free on that host?) shows in the status of the task.
"""
