"""The only layer that accesses Linux and Proxmox VE.

The subpackages, from the lowest layer to the highest, are ``interface``, ``packages``, ``system``, ``proxmox``,
``trust``, ``targets``, ``updates``, ``drain``, ``launch``, ``procedure``, ``release``, ``rehearsal``,
``kernel_trial``, ``investigation``, ``jobs``, ``migrations``, ``readings``, ``ebpf`` and ``dispatch``.

The top level contains ``run``, which starts programs, and the modules that are started by name. Do not move those
modules, because a running job must survive an upgrade of the agent.
"""
