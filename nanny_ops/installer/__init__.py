"""``./run install``: installs and upgrades the control plane, on a machine or in a container of Proxmox VE.

It runs on the machine's own Python before anything is installed, so it imports no library but the standard one.
"""
