"""The state of one simulated installation: what is there, what may be done to it; nothing about HTTP."""
