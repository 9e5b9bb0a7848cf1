"""What earlier releases have left on a node: the spool, jobs, and the token file.

The agent and the helper call these modules, and otherwise know only today's shapes. The former users and roles in
Proxmox VE are removed by a join; see ``cli/node/join/migrations.py``.
"""
