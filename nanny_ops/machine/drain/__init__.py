"""Drain a Proxmox VE node: read its cluster, move its guests away, and bring them back."""
