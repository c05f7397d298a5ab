"""Lets any manager answer any request. Only the leader changes something, and reads are as fresh as the leader's.

The `served_by` of each RPC (`covey.wire.services`) says where it runs:

* `LEADER`: the leader runs the handler. Another manager waits some seconds for a leader (an election takes one), and
  passes the call on to its control port, with its own certificate and the name of the original caller. The leader checks
  that caller's rights as if it had called directly. Answers and errors come back unchanged.
* `UP_TO_DATE`: the manager that was asked runs the handler, after it has applied everything that was acknowledged before
  the call (read-index, thesis 6.4). Callers that send `covey-read: stale` are answered at once, and told how old the
  answer may be.
* `ANY`: the manager that was asked runs the handler, whatever it knows.

A call is passed on once at most. A manager that gets such a call and does not lead refuses it with `NotLeader`. A call
that was certainly not carried out (`NotLeader`, or it was never sent) is sent to the next leader while there is time. A
call that was sent but not answered is not repeated, as it may have been carried out: the caller is told so.

* `leader_connection`: waits for a leader and keeps a channel to it.
* `forwarding`: wraps the handlers.
* `relay`: passes on the streams of agents that cannot reach the leader.
* `wait_deadline`: how long a request waits for a leader, and the error if there is none.
"""

from .forwarding import Forwarding as Forwarding
from .leader_connection import LeaderConnection as LeaderConnection
