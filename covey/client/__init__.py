"""The API as Python functions: what the `covey` command uses, and what programs may import.

    host = Host.parse("unix:///run/covey/covey.sock")
    async with connect(host) as cluster:                 # a manager on this host
        detail = await cluster.get_service("web")
        async for progress in cluster.watch_service(detail.service.id): ...
    async with connect_daemon(host) as daemon:           # coveyd on this host
        info = await daemon.info()

`host` is the address: the socket of coveyd, with the manager's socket in the same directory. `cluster` wraps the control
and log services of a manager, `daemon` those of coveyd; `views` has the responses that are not model objects. All
take and return structs of `covey.model`, never protobuf messages, and raise the errors of `covey.errors`:
subclasses of `Refused` if the request is refused, `Unavailable` if there is no response.

Operations of several steps, which the command, the dashboard and the gateway share, have modules of their own: `actions`,
`one_offs`, `one_off_changes`, `volume_moves`, `volume_removal`, `volume_restores`, `trash`, `image_loads` and
`image_exports`. `all_nodes`, `volumes` and `chosen_nodes` ask many nodes at once. `volume_copies` joins their answers
with what the managers know, and `volume_owners` finds out whose the volumes are. `volume_changes` has the steps that
changes of their files share.
`connection` reaches a cluster from another machine.

Calls that are safe to repeat (reads, and changes that were certainly not made) are retried for the few seconds
that an election may take (`retry`). If a change may or may not have been made, the caller decides. Nothing here
caches or prints.

coveyd, the manager and the agent each have a socket of their own, so that no call is proxied, and a bug in the
supervisor cannot affect the API. Removing and restoring volumes are functions here, and no RPCs of the managers: those
would not work on a worker without them. Refusals that concern one node stay in its agent. A restore never removes a
volume that has files, however it ends.
"""
