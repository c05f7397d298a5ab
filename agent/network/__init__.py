"""The networks of one node: overlays, virtual addresses, published ports, and the way of tasks to the outside.

The namespaces of a node
------------------------
```
 the node's own namespace               net-<network id>                  <task id>
 (it belongs to the host)               one per overlay network           one per task
┌────────────────────────────┐         ┌──────────────────────┐          ┌────────────────────────────────┐
│ eth0, the underlay         │◄─ UDP ──┤ vxlan vx0            │          │ eth0…  the networks, in the    │
│                            │  4789   │   │                  │          │        order of the spec       │
│                            │         │ bridge br0 ──── veth ┼──────────┤                                │
│ covey_in0, ingress bridge ─┼──────────────────────────────────── veth ┤ ethN   ingress, if published   │
│   with vxlan covey_vx0     │         └──────────────────────┘          │                                │
│ covey_gw0, gateway bridge ─┼──────────────────────────────────── veth ┤ ethN   the default route       │
└────────────────────────────┘                                           └────────────────────────────────┘
```
- **Overlay networks.** A VXLAN device learns nothing and floods nothing. Managers know every endpoint and send tables;
  from these come a static FDB entry and a neighbour entry for each endpoint on another node. The device is created in the
  node's namespace and moved, so that its UDP socket stays there.
- **Virtual addresses.** The firewall table `covey_vip` in the caller's own namespace sends each new connection to one of
  the active endpoints. So the backend sees the real client, and a removed backend keeps its open connections.
- **Published ports.** The routing mesh (`covey_mesh` in the node's namespace) answers on every node, and sends
  connections to any active endpoint over the ingress network.
- **Who may connect.** A closed ingress network lets a task reach another only where everybody may, and allow lists limit
  published ports. All rules for that are in the node's namespace, out of the reach of tasks.
- **The outside.** Tasks reach it over the gateway bridge, whose subnet overlaps no other, and are masqueraded.

A MAC address is 02:42 and the endpoint's number, so tables contain no MAC addresses. An IPv6 address is its subnet's base
plus the same number. IPv6 has its own firewall tables, with a `6` at the end of their names. It is switched off
(`disable_ipv6`) in namespaces that do not use it.

How a change gets into the kernel
---------------------------------
```
 networks, tables, tasks ─► ReconcileState ─► desired/ ─► what should be ─┐
                                  ▲                                       ├─► plan ─► operations ─► io/apply_plan
                                  │                       what is there  ─┘                              │
                                  └────────────────── it worked, or what went wrong ◄────────────────────┘
```
What is there is remembered from the last time, or read back at the start and after an error (`io/observe`).
A plan can be interrupted anywhere: the next one continues from what is there.

Which file does what
--------------------
- `networks`: the interface, `Networks`, with `Sandbox` (all networking of one task).
- `netlink_networks`: runs it all, on one thread.
- `reconcile_state`: decides what an attempt covers, and what follows if it fails. Its docstring has the phases.
- `blocked_networks`: networks that this host refuses for now, since their VNI is taken.
- `desired/`: computes what each namespace should hold.
- `state`, `firewall`, `frame_statements`, `names`: the types for that, which are links, routes, FDB entries and nftables
  rules; and the names by which ours are recognised.
- `plan`, `ops`: the operations that lead from what is there to what should be.
- `self_managed`: what a container with NET_ADMIN has changed in its namespace is left alone.
- `delta_dict`: dictionaries that know what changed in them, for tables with thousands of rows.
- `stale_flows`: which conntrack entries must be deleted once an endpoint is gone.
- `host_problems`: what on this host keeps networks from working, with the remedy. `packet_filter`: what other programs'
  firewalls do to our packets.
- `audit_findings`: what an audit says of differences. `damage`: those in the host's namespace that `io/host_monitor`
  repairs without being asked.
- `io/`: netlink, nf_tables, conntrack and sysctls; decides nothing.

How a task leaves
-----------------
First its table rows are draining: no rule on any node sends it new connections, and open ones go on, since conntrack
remembers their backend. `close_ports` does the same for ports in host mode, which have no rows. `wait_drained` returns
once nobody is connected. The FDB and neighbour entries stay until the row has left the table. From then on
tasks reset their connections to its address. Those that are open are aborted, also once its row is abandoned.

Rules inside: what is ours is recognised by its name (`names`), and nothing else is ever changed. All state follows from
what managers say or lately said, and what the kernel holds: there is no file that could be out of date.

Why nftables for virtual addresses: IPVS, which Docker Swarm uses, is missing from some kernels, and a proxy in user
space loses the client's address.
"""
