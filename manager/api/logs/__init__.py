"""Passes the output of containers on from agents to the people who read it. Managers store no logs.

A reader's request becomes a subscription. The leader sends it to the agents of the tasks concerned, over their dispatcher
sessions. Each agent opens a stream (`LogBroker.PublishLogs`) and publishes under the subscription's id; the leader passes
the lines on in the order of time. Few of them wait there, so a slow reader slows the agents down.

If something is missing, because a node is not connected or its agent stopped, the reader gets a warning. A reader who
follows misses nothing: the leader knows how far it has got in each log (`positions`), and asks the agent for the rest
once that is back. The reader is told these positions, and brings them to the next leader.
"""
