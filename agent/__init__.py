"""The agent: one process per node that runs the node's tasks and builds their networks.

The agent holds a session with one manager. The manager sends the node's tasks and the tables of their networks; the
agent sends back the status of each task, and which tables are in force.

    manager -- session --> tasks --> images, network, runtime, dns
            <-- statuses, tables in force --

The packages are layers, and each imports only those below it (`pyproject.toml` has the contract):

    calls                       what people do on a node: exec, cp, stats, volumes, images
    history                     records what the node and its services use
    audit | metrics             compares what the node should have with what it has; counts what it does
    tasks                       decides the next step of each task. Start reading here
    logs | health               the containers' output, for managers and log drivers; their health checks
    session                     the connection to a manager
    dns | proxy                 the DNS server of the containers, a process of its own; the HAProxy that serves routes
    tunnels | paths             encrypt networks; probe the paths to other nodes
    network | runtime | images  build networks, run containers, pull images
    health_ports                answers for load balancers outside the cluster
    volumes                     volumes, their snapshots and standbys, and the trash

`disk_watcher.py`, `mount_watcher.py` and `device_watcher.py` probe the host. `disk_space.py` says what fills a disk.
`condition_reporter.py` tells the managers what is wrong
with the node. `usage_sampler.py` measures tasks for the autoscaler, and `starvation_watcher.py` finds OOM kills and
CPU throttling. `reporters.py` starts all these. `mounts.py` and `open_in_root.py` serve both the runtime and volumes.

`agent.py` has the event loop. It passes each event to the state machines, which decide, and performs the effects that
they return. `statemachine.py` connects the state machines to each other. `wiring.py` puts the parts together, and
`__main__.py` is the process: `python -m agent --config RUN/node.json`. With `--stop-tasks` it stops and removes all
containers and networks of the node, and exits.

Rules:

* The agent may be killed at any moment. Containers, networks and DNS go on without it, and the next agent continues from
  `STATE/agent/tasks.db` and from what it finds on the host. SIGTERM leaves containers running.
* While no manager answers, the agent keeps running what it was assigned.
* There is one agent per node (`STATE/agent/lock`).
"""
