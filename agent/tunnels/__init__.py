"""Encrypted networks: WireGuard tunnels from this node to every other node that it shares an encrypted network with.

`agent.network` builds the networks themselves. For those with the option `encrypted`, `io/tunnelled_networks` puts
tunnels underneath first.

The path of a packet
--------------------
    task ─► bridge ─► VXLAN device of the network ─► tunnel device `covey_t0…` ─► UDP 4793 ─► the peer's tunnel device

Each node has a *tunnel address* (`covey.model.networks.tunnels`), which follows from its id. It is the VTEP of encrypted
networks, so that VXLAN packets go through a tunnel by plain routing: there is one route to each peer's tunnel address,
over a tunnel device.

The *guard* is a table in the node's firewall. It drops packets of encrypted networks that would leave or arrive outside a
tunnel, whatever else goes wrong. Rule: what cannot be encrypted is not sent.

A tunnel device is the kernel's (WireGuard, set up over generic netlink), or a TUN device of wireguard-go: one process per
device, which outlives the agent and is found again by its socket. At the start `io/wireguard_probe` finds out which of
the two works, by sending a packet.

How keys change
---------------
1. Managers raise the *generation* of keys (`manager.leader.tunnels`), and send it to the nodes with the rows of
   their peers.
2. A node makes a key of that generation, saves it in STATE/agent/tunnels.json (readable by root alone), opens a second
   device with it (`covey_t1…` for odd generations, on its own UDP port), and only then reports the public key.
3. The devices of each generation are a mesh of their own. A node moves its route to a peer to the new mesh once the two
   have shaken hands there. Packets under way are not lost, for the old device still accepts them.
4. The old key and its device go once nobody has used them for a while.

No node needs to know how far the others are. One that was away for some generations begins with the current one.

Which file does what
--------------------
- `tunnels`: the interface, `Tunnels`.
- `node_tunnels`: runs it all. At each change, and each second, it reads the host, lets the files below decide, and
  applies the steps. At rest it does so every ten seconds, and when the kernel tells of a change.
- `key_rotation`: which keys the node has, with new ones if the host's clock was set back.
- `handshake_retry`, `unreachable_peers`: when to repeat a handshake, and which peers do not answer.
- `desired`, `guard`, `state`: the devices, peers, routes and firewall rules that there should be, as data.
- `plan`: the steps from what is there to what should be.
- `audit_findings`: what an audit says of differences.
- `io/`: reads the host and applies steps; decides nothing.

Why it is built this way:

* IPsec is not in every kernel, fails silently if policies exist without ciphers, and is hard to check.
* Tunnel addresses are IPv6, which costs 20 bytes: every private IPv4 range may be in use, and an IPv4 VXLAN socket
  accepts plaintext and tunnelled packets alike. VXLAN over an IPv6 underlay would need another UDP port, as the guard
  drops this one.
* Changing a device's key in place would lose packets, and a device has only one key. Hence the second device.
* Nodes make their own keys. With keys from the managers, these could read the traffic.
* A switch to encryption without a pause would need a second VXLAN device on each bridge, and three stored steps.
* Debian's wireguard-go of 2022 reaches 1 to 4 % of a bare link's throughput, so the kernel's WireGuard comes first.
"""
