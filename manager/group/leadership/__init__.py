"""What only the leader does begins when this manager becomes the leader, and ends at once when it no longer is.

    await while_leading(store, serve)      # serve(status) runs once in each term in which this manager is the leader

`serve` starts once this manager leads and has applied everything that was committed before: only then does it know
what the last leader knew. It is cancelled the moment the log says that this manager is no longer the leader: another
one is, or no majority responds (check-quorum). So a leader that is cut off decides nothing. The log refuses what it
had in flight, and nothing new is proposed. What was begun in one term may begin again in the next, so it must do no
harm twice.

If a part fails because leadership was lost, that is no failure. Any other failure ends the manager, and coveyd starts
it again.
"""

from .leader_term import while_leading as while_leading
