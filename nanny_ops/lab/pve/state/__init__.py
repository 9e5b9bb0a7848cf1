"""The state of one simulated installation: its objects and their operations, without HTTP."""
