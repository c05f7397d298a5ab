"""Reads and changes the kernel: netlink, nf_tables, conntrack and sysctls, behind plain functions. Decides nothing.

- `netlink`: what all netlink families share: attributes, messages, and a socket that sends many messages at once.
- `netns_channels`: the namespaces by name, with an open netlink socket into each.
- `apply_plan`: carries out a plan, with messages from `rtnetlink` and `nftables`.
- `observe`: reads a whole node, with `dump` (rtnetlink) and `nftables/readback`. `audit` compares that with what should
  be. `routing` reads whether the host is meant to be a router.
- `conntrack`, `conntrack_cleaner`: delete stale entries. `abort_connections`: ends their sockets.
- `inbound_connections`: who is still connected to a task.
- `port_reservations`: reserves the host's ports that are forwarded to tasks.
- `host_monitor`, `survey`, `neighbour_limits`: look for problems on the host. `nftables/host_chains` and
  `iptables_legacy` read its own firewalls. `underlay` finds packets spoilt by a network card, and paths with a small MTU.
- `client_address_probe`: what the host's kernel can do.

All of it blocks, for microseconds to some milliseconds, and runs on the thread of `NetlinkNetworks`. Message layouts
follow include/uapi/linux/{netlink,rtnetlink,if_link,neighbour}.h and
linux/netfilter/{nfnetlink,nf_tables,nfnetlink_conntrack}.h, and constants have the kernel's names.
"""
