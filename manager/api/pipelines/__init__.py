"""What the certificate of a pipeline may do: change the images of one stack, and read that stack.

The gate admits it to the methods that have the role `PIPELINE`. Here each of those is confined to the stack, on the
manager that serves the call, and by the state of that moment.

* `stack_scope`: which services, images and other objects belong to the stack, and which of them it may change.
* `access_to_node`: what gives a service access to its node.
* `calls`: checks each request, and cuts each response down. Both refuse what they do not list.
* `confinement`: wraps the handlers with these.

Whoever may write a spec can bind a node's files, so a pipeline never sends one. Comparing a spec that it sends would
not do: a deploy also changes labels, and undoes `service scale`. With a check in each handler, a new handler would be
open until somebody thought of it. It loads only the stack's names, because with any other it could supply the next
`alpine` that somebody runs with privileges.
"""
