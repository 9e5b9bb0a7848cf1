"""The only layer that accesses Linux and Proxmox VE."""
