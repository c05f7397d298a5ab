"""The node's proxy for routes: an HAProxy that the agent starts, and changes through its runtime API.

* `proxy`: what the rest of the agent needs of it.
* `desired`: what the proxy should serve, from the table of the ingress network.
* `config`: HAProxy's configuration. It has no route in it, only maps to look them up in, and spare backends.
* `client_address`: its rules that find the client behind load balancers.
* `paths`: its rules that normalize a path, find its route, and refuse spellings that would bypass limits.
* `route_options`: the rules for the options of routes, which find a route's values in those maps.
* `access`: its rules for allow lists and logins.
* `client_rules`: its rules for deny lists, rate limits and maintenance.
* `pages`: what visitors see during maintenance, or if no task is ready.
* `tallies`: its rules that count refusals and response times.
* `delivery`: what keeps a request from reaching two tasks, and ends it when task or client are gone.
* `script`: the Lua actions that some of those rules call.
* `request_log`: the line for each request, the causes of errors, and which of them the node logs.
* `state`: what a running HAProxy has, read from its answers.
* `plan`: the commands that lead from the one to the other.
* `node_proxy`: repeats that whenever something changes, and starts and stops HAProxy (`io/`).
* `program_updates`: notices that HAProxy or its libraries were updated, and checks the new program.
* `request_reader`: follows those lines, for that log and for `covey route logs`.
* `traffic`: requests, errors and times by route.
* `route_health`: decides from those counters, and from probes of tasks, which routes fail.
* `answer_counter`: what those counters have gained, by service: for the history, and to judge updates.
* `route_watcher`: reads the counters, makes the probes, and reports the faults and the answers.

Rules:

* HAProxy is never reloaded: that loses requests. Only other ports, another configuration after an upgrade, or an
  updated program need a new process.
* HAProxy holds all state, so the next agent reads it there. Keys and logins are only in memory, its and the agent's.
* What people typed becomes a key in a map, or a name in the list of certificates. It is never part of a command.

In a trial, reloads lost 3 % of the requests on kept connections, and would need keys in files. Caddy closes idle
connections at each change, which lost 1 to 4 %. Debian has no package of Traefik, and a proxy in a container needs an
image on every node. The spare backends cost about 11 MB. coveyd does not supervise HAProxy, because it restarts all its
children when a setting changes.
"""
