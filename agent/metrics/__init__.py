"""The agent's metrics: the tasks of its node, what they use, and how its own work goes.

* `container_usage`: reads processor time, memory, network and disk traffic of a container from the kernel, on hosts with
  cgroup v1 and v2.
* `host_usage`: the same for the processors and the memory of the whole host.
* `agent_metrics`: what is copied from the agent for one scrape, and the metrics made of it.

What containers use is read when somebody asks, in another thread: the agent does not wait for the kernel.
"""
