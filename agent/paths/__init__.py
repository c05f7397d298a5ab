"""Probes of the paths between nodes: whether VXLAN packets reach the other nodes, small and at full size.

A firewall or a small MTU between two hosts breaks their overlay networks, and neither host can see that in its own state.

The path of a probe
-------------------
    agent ─► UDP 4789, VNI of probes ─► the peer's VXLAN socket ─► its probe device ─► its kernel answers ─┐
    agent ◄─ packet socket ◄─ own probe device ◄─ own VXLAN socket ◄─ UDP 4789 ◄───────────────────────────┘

A probe is an ARP request, padded to the size that is tried. The answer is small, so each node measures the MTU of its own
direction. For encrypted networks, probes go to the peer's tunnel address, and so through the tunnel.

The probe devices are VXLAN devices that share the UDP socket of the networks. They are in a network namespace of their
own, which has no other link: containers cannot reach it, and the host's rules for ICMP do not apply. The namespace has no
name, and ends with the agent.

What is reported
----------------
A path that fails in the same way several times in a row becomes a condition of this node
(`covey.model.nodes.conditions`). Managers mark the nodes that answer probes in the tables, and take the mark from nodes
that are down.

Which file does what
--------------------
- `targets`: which paths this node has, and the size of their packets.
- `path_monitor`: which probes to send, and what follows from the answers.
- `path_conditions`: cause and remedy of a broken path.
- `probe_devices`: the namespace, its devices, and the packets.
- `path_prober`: runs it all, one round a second.

A ping over the ingress network would fail where there is none, or where hosts drop ICMP. If the agent answered, a busy
one would look like a broken path. No task is moved for a broken path: it is unknown which end is at fault, and one
firewall rule could empty a cluster. Probes show no faults of checksum offload or of a network's forwarding entries.
"""
