"""The messages between control plane, agents and operators: records and constants, no I/O."""
