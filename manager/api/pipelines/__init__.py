"""What the certificate of a pipeline may do: change the images of one stack, and read that stack (ADR 58).

The gate admits it to the methods that have the role `PIPELINE`. Here each of those is confined to the stack, on the
manager that serves the call, and by the state of that moment.

* `stack_scope`: which services, images and other objects belong to the stack, and which of them it may change.
* `access_to_node`: what gives a service access to its node.
* `calls`: checks each request, and cuts each response down. Both refuse what they do not list.
* `confinement`: wraps the handlers with these.
"""
