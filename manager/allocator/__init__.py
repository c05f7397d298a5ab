"""The allocator gives each network, service and task its numbers, subnets, addresses and ports, and none of them twice.

A network gets a VNI and subnets. A service gets virtual addresses and published ports. A task gets endpoints: one on
each network of its revision, and one on the ingress network if the service publishes ingress ports. Every node gets
an endpoint on the ingress network. A task whose endpoints are complete is PENDING, and the scheduler may place it. A
task that cannot have them is PENDING too, says why, and is `blocked` until something changes that may help.

    allocator = Allocator(rng)
    allocator.observe(changes)                # of every commit, and of what a draft holds before planning
    allocator.plan(draft, now_ns, objects_max)

| file | what it has |
|---|---|
| `allocator` | what has changed, and in which order it is handled |
| `subnets` | VNIs and subnets of networks |
| `pool` | the addresses of one subnet: which are in use, which is next |
| `addresses` | the pools of all networks, and who has which address |
| `ports` | published ports |
| `endpoints` | the endpoints of a task, from its creation to its end |
| `reservations` | the VNIs and addresses that a node which is down may still use |
| `last_addresses` | the addresses that a member of a clustered service gets again |
| `address_claims`, `address_holders` | whether a service may have a fixed address; which of its tasks holds it |

What always holds:

* An address or port is in use if an object in the store has it. Nothing else is stored. The allocator's own tables
  are a cache that `observe` keeps, of commits and drafts alike. Observing is idempotent, and
  after a refused draft, observing what the store has corrects the cache.
* An address or port that was freed is used again only after the rest of its range: packets and DNS answers for its last
  user may still be around. The exception is a member's address, which passes to the next task of its slot.
* An endpoint is joining when it is created, active once its task is seen running, draining once its task is told to
  stop, and deleted when the task has ended.
"""
