"""The pages of a target: ``web_ports`` allows ports, ``pages`` chooses and compares, ``fetching`` sends requests."""
