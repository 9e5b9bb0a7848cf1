"""The pages of a target: ``web_ports`` allows ports, and ``pages`` chooses pages."""
