"""The simulated HTTP API of Proxmox VE."""
