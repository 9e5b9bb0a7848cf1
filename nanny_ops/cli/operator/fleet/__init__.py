"""Commands for clusters, nodes, guests and their pending updates."""
