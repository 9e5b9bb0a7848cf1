"""Whole nights on a simulated cluster, in virtual time, judged by the simulator's truth. ``play.py`` is the entry.

The product's own code decides everything. Real are
- the control plane's schedule with the careful defaults, its rollouts, leases, sweeps, inventory, failure history,
  notifications and report, on SQLite in memory, and the overview and the guest's page in the morning;
- each agent's worker, spool, operations and collector of Proxmox VE;
- each job on a node: supervisor, journal, preflight, snapshot, health watch, rollback, reboot, and the guest starter;
- the lab's Proxmox VE with its API, tasks and HA manager.

Not real are
- the clocks and timers. The sweeps of the control plane run less often than APScheduler would run them, and an agent
  looks at a job less often. So no night shows whether APScheduler survives a clock that is set back;
- the network. An agent's requests go straight to the services behind the routes, without authentication or signatures,
  and mails go into a list;
- ``pct``, ``pvesh``, and all inside a guest: the patch script for apt and the scripts of the health check are imitated.
  A guest has one service, which is only seen running, with its ports and connections; no page or protocol is asked, and
  no node can knock at the ports of a VM. Only the packages of one release depend on each other, and
  the service on the package that its update adds;
- the rights: jobs have all privileges in Proxmox VE;
- the day. Between two nights the product runs only while the admin acts, and the daily check for updates takes place in
  the evening or not at all.

Only interfaces that release 0.10.0 (c16cb5184) has too may be used here, except those of the lab and of ``release.py``,
so that ``./run bench nights --release`` can play the same nights on it.
"""
