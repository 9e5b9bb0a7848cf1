"""A simulator of Proxmox VE and its containers, for the demo, tests and benchmarks. No lower layer imports it."""
