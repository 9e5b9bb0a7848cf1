"""A SIMULATED application from community-scripts: a small web server, and an ``update`` that needs no network."""
