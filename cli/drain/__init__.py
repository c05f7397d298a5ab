"""What `covey node update` does around the drain of a node.

* `members` warns of a drain that may take the quorum of a clustered service.
* `volumes` moves the volumes off the node first, and `standbys` waits until other nodes have its standbys.
* `wait` follows the tasks that leave the node.
"""
