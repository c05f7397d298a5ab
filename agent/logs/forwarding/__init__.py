"""The log drivers that send the output of containers to collectors: journald, syslog, fluentd and gelf.

conmon writes the log files whatever the driver is, and they are the queue. So no container waits for a collector, and
`covey service logs` reads the same files.

* `backlog.py`: what the files of one container have that was not sent, across rotations, restarts and its removal.
* `formats.py`: the messages of the four drivers. Pure.
* `connection.py`: sends messages, and finds out as well as it can whether they have arrived.
* `forwarder.py`: one sender for each container, and what they count.

Delivery is at least once, as far as the protocol confirms it. conmon's own journald driver would let a slow journal
block the container. Python's libraries for these formats block, and do not say what has arrived. Debian has neither
Fluent Bit nor Vector.
"""
