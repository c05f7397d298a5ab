"""Runs containers with conmon and an OCI runtime (runc or crun), without a daemon.

How a container is created, and where to look:

1. `preparation.py` makes its directory under `STATE/containers` (`bundle.py` names the files). It mounts the overlay of
   the image's layers (`agent/mounts.py`), prepares volumes (`agent/volumes`), looks up the user in the image
   (`users.py`), and writes the OCI runtime specification (`spec.py`, with `seccomp.py` and `cgroups.py`).
2. `io/conmon.py` starts conmon. conmon runs `runc create` and stays as the parent of the container: it writes the log,
   notices OOM kills, and saves the exit code, also while no agent is running.
3. `oci_runtime.py` implements `Runtime`. It starts, signals and watches containers by pidfd. After a restart of the
   agent it takes them over from the records that it wrote (`bundle.ContainerRecord`).

Also here:

* `io/executor.py` runs commands (health checks) in a running container, each in a cgroup of its own. So all processes
  of a command can be killed when it is over, has taken too long, or its agent was killed. `io/process_tree.py` kills
  children before their parents, so that no zombies are left. `runtime_errors.py` reads the runtime's error messages.
* `io/volume_holders.py` freezes the containers of a volume for a snapshot.
* `io/shutdown_order.py` keeps the disks of bind mounts until tasks stop.
* `devices.py` looks up devices and disks on the host, and `cdi.py` reads the files that describe devices
  (`cdi_yaml.py` those in YAML).
* `docker_socket.py` decides what a task gets that binds Docker's socket; `command_spec.py` what commands inherit.
* `memory_files.py` keeps secrets and configs in memory; `secret_variables.py` gives some to processes as variables.
* `idmapped_mounts.py` gives a container in a user namespace its files.
* `node_hosts.py` adds the node's /etc/hosts to that of a container on the node's network.
* `interpreter.py` refuses a command whose interpreter or loader is missing.
* `io/kept_store.py` keeps the files of one-off tasks from one container to the next, and `io/kept_logs.py` their logs.
* `io/live_changes.py` pauses containers and changes their limits; `io/layer_changes.py` lists what they have written.
* `io/trace_remover.py` removes a container. `garbage.py` finds what containers that are gone left on the host.
* `io/log_rotation.py` keeps logs within their size limit.

Rules:

* The agent may be killed after any step. So `remove` works from any unfinished state, and each step is recorded before
  it begins.
* A pid is valid only together with the process's start time and the boot id.
* Nothing below a container's root is opened by its plain path. `agent/open_in_root.py` resolves paths as the container
  would, so a symbolic link in an image cannot lead the agent to files of the host.
* Facts about the host (which runtime, which cgroup layout, which limits) are found out once (`host_info.py`). So the
  specification is a pure function.

Why no daemon: on two shared cores, conmon with runc creates and starts a container in 49 ms, containerd in 85 ms, and
Docker Engine in 207 ms. Docker Engine also refuses a network namespace by path, and podman's service loses OOM kills.
The agent mounts the overlay itself (0.7 ms, against 25 ms with the tool), and starts a container by opening runc's
`exec.fifo`, unless it has OCI hooks. Cgroups are made in the file system, also under systemd, unless `--cgroup-parent`
names a slice.
"""
