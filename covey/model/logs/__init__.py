"""The options for the output of containers: where it is sent, and how much of it a node keeps.

* `log_drivers`: the drivers that send to a collector.
* `log_limits`: `max-size` and `max-file`.
* `log_origin`: what collectors are told about a container.
"""
