"""The manager: keeps the desired state of the cluster, decides what has to happen, and tells the agents.

A manager is one process. coveyd starts it on each node whose role is manager. People and agents talk to it over gRPC. All
it knows is in the store, and everything it does starts and ends there:

* `manager.control` checks a request and commits what it asks for, such as a service and its revision.
* `manager.store` makes the commit durable, applies it to the tables and informs the watchers.
* `manager.leader` sees the change and runs the planners on a draft of the store: `manager.orchestrator` creates and stops
  tasks, `manager.allocator` assigns addresses and ports, and `manager.scheduler` assigns tasks to nodes. Their draft is
  committed as one transaction.
* `manager.dispatcher` sees that change, sends each agent the difference, and commits the statuses that come back.

The packages are layers, and each imports only those below it (`pyproject.toml` has the contract):

    address_records | audit | encryption | feature_levels | standbys       subjects with a loop on the leader
    api                           answers the other calls: logs, the feed, status, calls to nodes
    control                       the control API, with `--plan` and `service why`
    ca | group | metrics          certificates of nodes; the group of managers; metrics and traces
    leader | dispatcher           what only the leader does: it plans, and serves the agents
    releases                      the history of each stack, and what a rollback of a stack restores
    autoscaler, orchestrator, scheduler, allocator       the planners
    backups                       what is saved when; where a backup is restored (beside the orchestrator)
    data_check                    what a change does to data (beside the allocator)
    volumes | images              which node has the data of a slot; which nodes hold the cluster's images
    certificates                  which certificate serves the host of a route; orders at an ACME CA
    notifications                 which problems people are told of, and when
    timeline                      records when each task reached each step
    store, raft                   the state, and the log that makes it durable

`backups`, `ca`, `certificates`, `images` and `notifications` are low, because the control API uses their rules. Each has
its loop for the leader, with the requests about it, in a `runner`, which belongs to the top layer.

A cluster has one or several managers. Only the leader decides and serves agents. The others have the whole store as
well: they answer reads, and `manager.api.forwarding` passes everything else on to the leader.

Planners and state machines here are plain synchronous code: they never wait, and get the time and random numbers as
arguments. A file that may wait says so in a line `# shell: WHY`.
"""
