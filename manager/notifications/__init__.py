"""Notifications: tells people of the cluster's problems (`covey.problems`), by mail, webhooks and chat services.

* `receivers`: the URLs in the secret that `ClusterSpec.notify_secret` names, and what protects that secret.
* `notifier`: the planner. Problems and what was sent go in, deliveries come out. `sightings` measures how long each
  problem has lasted, or has been gone, and `news` compares that with what one receiver was told.
* `messages`: the texts.
* `io`: the child process that sends, and its caller. `manager.notifications.runner` has the leader's loop, and the calls.

Rules:

* URLs are credentials. They reach the child by its standard input. It answers with codes, never with words of Apprise or
  of a server, which may quote them. People see a line number and a scheme.
* Each receiver has its own state, and at most one delivery under way. So one that fails or hangs neither delays nor
  repeats the messages of the others.
* A message is sent first, and stored as sent then. An election in between repeats it; none is lost.
"""
