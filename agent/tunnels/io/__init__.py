"""Reads and changes a host's tunnels; decides nothing.

`devices` reads all of a node's tunnels and applies steps, with the help of `links` (addresses and routes, by rtnetlink),
`guard_table` (the firewall) and one of two implementations of `WireGuard`: `kernel_wireguard` (with
`kernel_messages`, by pyroute2) and `wireguard_go` (a process for each device). `wireguard_probe` finds out which of them
works here. `keys` is the file of private keys. `tunnelled_networks` joins tunnels with `agent.network`.
"""
