"""Writes the firewall tables of `agent.network.firewall` to the kernel and reads them back, without libnftables.

When endpoints change, the tables of many namespaces must change at once. One call of `nft` takes 16 ms, and a libnftables
context 675 KiB. To encode the messages here takes 0.03 ms for a service with three tasks.

- `expressions`: encodes a statement as expressions, the kernel's bytecode.
- `transactions`: encodes an operation as the messages of one transaction.
- `messages`: the header of messages. `userdata`: comments of rules, and what nft needs to know of sets.
- `readback`, `counters`: read tables and packet counters.
- `host_chains`: reads the chains of other programs. `evaluation`: runs their rules on a packet.
"""
