"""The DNS server of the containers: it answers behind the address 127.0.0.11 of every container.

It is a process of its own (`python -m agent.dns --config RUN/node.json`), so that neither a restart of the agent nor a
busy manager delays an answer. The agent sends it network tables and resolvers over `RUN/dns.sock`. The server saves
them below `RUN/dns/`. After its own restart it answers from there until the agent has connected again.

The way of a query::

    container's libc -> 127.0.0.11:53 -(nftables in the container's namespace)-> 127.0.0.11:random port,
    a socket of this process -> codec.quick_answer     A and AAAA of names in our tables, about 2 us
                             -> answer.answer          SRV, reverse names, unusual queries, refusals
                             -> forwarder.Forwarder    all other names, to the upstream servers

Port 53 itself stays free in the container, which may run a DNS server of its own.

* `zone.py`: the names of one network, made from its table. `view.py`: the names that one container can see: those of
  its stack first, and in the order of its networks.
* `answer.py`, `codec.py`, `message.py`: read queries and write answers.
* `forwarder.py`: queries that go to upstream servers.
* `dns_server.py` and `io/`: the process with its sockets and files.
* `names.py`: `Names`, the interface for the agent. `feed_client.DnsFeed` implements it with `feed.py` (the messages)
  and `feed_outbox.py`.
* `resolv_conf.py`: the text of a container's /etc/resolv.conf.

Rules:

* An answer comes from tables in memory, and never waits.
* A name that is ours is never asked elsewhere.
* Every queue, message and wait has a limit, in `covey/limits.py` or at the top of its module. Whatever a container
  sends, the worst that can happen is that it gets no answer.

CoreDNS or dnsmasq would be another program to install, and cannot serve several namespaces at once. Prototypes with
dnslib and dnspython answered only 6,000 and 4,200 queries a second.
"""
