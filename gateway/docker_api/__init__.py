"""Docker's API for clusters (Engine API 1.24 to 1.50).

A request goes through `versions` (`/v1.43/services`), then to `reading`, which answers from the read model with
`filters`, or to `changes`, which asks the manager for a change. `local` asks the agent about what is on this
node, such as its containers. `membership` asks coveyd: what this host is, and `docker swarm init`, `join` and `leave`.
`registries` asks registries about images and logins. `streams` sends events and logs. `refusals` names the
command for what is not served, and `read_only` has what viewers and the socket that only reads may get.
`compose_guard` keeps `docker compose` from what belongs to stacks.

Rules, because clients depend on them:

* The content type of JSON is exactly `application/json`; Docker's client compares the whole header.
* An object is found by its id, then by its name, then by the beginning of its id.
* Errors have Docker's status codes and the body `{"message": "..."}` (`errors`).

Clients negotiate the version. One that insists on 1.51 or newer gets 400.

Updates and rollbacks of services:

* an image without a digest: the managers pin the tag to its digest, so all nodes run the same image. `Spec` shows it as
  it was sent, `covey service inspect` with the digest.
* an update that replaces tasks, such as one with a higher `ForceUpdate`: the managers look up the tag again, if the
  image has no digest. A scale, or an update without changes, keeps the digest.
* an update without changes: `Version.Index` rises, and `PreviousSpec` equals `Spec`. The history gets no revision, and
  a job does not run again.
* `?rollback=previous`: restores `PreviousSpec` with its number of replicas, so after a scale it undoes the scale,
  unlike `covey service rollback`.
* the same after a revision that was never rolled out: `PreviousSpec` is the revision that served before it.
* the same after an automatic rollback: 400: there is no `PreviousSpec`.

If a service is changed without a rollout after its last rollout has completed, as by a scale, `UpdateStatus` is
removed. Otherwise clients would read `completed` and not wait for the new tasks.

Requests that differ from Docker's:

* `POST /networks/create` without a driver: `overlay`. Docker: `bridge`.
* the same with the driver `bridge`: an overlay that reads back as `bridge`, by its labels `covey.docker.*`. Options of
  bridges are refused, except the defaults of `enable_icc`, `enable_ip_masquerade` and `host_binding_ipv4`. Docker: a
  network of one host.
* the same with an invalid name or subnet: 400. Docker: 500.
* the same with an unknown driver: 400. Docker: 404.
* `POST /services/create` with `OpenStdin`, without `TTY`: a warning: services have no stdin. Docker: an input without
  data.
* the same with settings that no node can run or update, such as a volume option that does not exist: 400. Docker: its
  tasks wait or fail.
* the same with more `MaxConcurrent` than `TotalCompletions`: lowers `MaxConcurrent`. Docker: keeps it.
* `POST /nodes/ID/update` with a `Name`: 400, unless it is the host's name. Docker: keeps it as a second name.
* `POST /containers/create` with an image name that includes a registry, if the node and the cluster have different
  images of that name: uses the cluster's image, with a warning. Docker: a name has one image.
* `Image` in `GET /containers/json`, after the name has moved to another image: the id. It is the name instead for
  read-only clients, if the list has only containers of services, or if the managers do not answer within 3 s. Docker:
  the id.
* `POST /containers/ID/exec` with `Privileged`: 400. Docker: more capabilities than the container.
* `POST /exec/ID/start`: the command and its process group end with the connection, unless it is detached or has a
  terminal and input. Docker: they go on.
* `POST /containers/ID/attach`: output from now on; a service's task gets no input. Docker: also earlier output, with
  `logs`.
* `POST /volumes/create` for one that exists with other options: 409. Docker: returns the one that exists.
* `POST /volumes/prune` for one that a service names: keeps it; it is not `dangling`, and its `RefCount` is at least 1.
  Docker: removes it if no container has it.
* `DELETE /volumes/NAME?force=1` for one that only ended tasks of services have: removes it. Docker: 409.
* `DELETE /volumes/NAME`, `POST /volumes/prune`: the files go to the trash. If they are deleted at once, a `Warning`
  header says why. Docker: deletes them.
* `POST /images/create` with another `platform` than the node's: 400. Docker: pulls it.
* `POST /images/load`, `/images/NAME/tag`, `/images/NAME/push`, `/commit`, an import, `GET /images/get`: 503 on a
  worker; new names and images are the cluster's. Docker: they work on the images of any node.
* `POST /images/load` of an image that no node can run, or of a truncated archive: an error, and no image of the archive
  is loaded. Docker: loads what it can.
* `DELETE /images/NAME` of a cluster's image that a service uses: removes the name; the image stays. Docker: 409 without
  `force`.
* `POST /images/prune`: of the cluster's images, removes only those that were built without a name, or have lost their
  last one. Docker: also loaded ones.
* `POST /images/prune` with `until`: removes images that no task has used since that time. Docker: removes images that
  were built before that time.
* `GET /networks` on a worker: the networks of its containers, and `bridge`, `host`, `none`. Docker: also
  `docker_gwbridge`.
* `POST /auth`, `GET /distribution/NAME/json` if the registry does not answer: 503. Docker: 500.

An update of a secret or config through Docker's API changes only its labels. It may include `Data`, as `docker stack
deploy` does, if that equals the data of the newest version.

A filter that does not exist, or has a value that it can never have, is refused with 400. Docker ignores it in `GET
/events`, finds nothing for an unknown `mode` of services, and answers 500 for an unknown `desired-state`.

With a terminal and input, `ctrl-p,ctrl-q` leaves an `attach` or an `exec`, and the process goes on. `DetachKeys` of an
exec and `?detachKeys=` of an attach choose up to 32 other keys. Closing the connection does the same, as with Docker.
An exec that was left in this way ends when the node's gateway or agent restarts.

A service's container has its task's id. `rm` and `container prune` remove an ended one with its log. Its inspection
shows all variables, but never secrets or registry credentials; on a manager, it adds the task's fields, such as
`.NodeID`. `docker swarm leave` needs `--force` only on the last manager.

In a container, the socket can be at any path, and keeps working when coveyd restarts. Any user can open the read-only
one. A task that also mounts all of `/var/run` needs `docker-socket = "/var/run/docker.sock"`. A task can inspect its
own container by its host name.

Background processes of `docker exec` keep running; their output is closed 2 seconds after the command ends.
"""
