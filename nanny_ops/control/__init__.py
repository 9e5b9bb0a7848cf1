"""The control plane: makes decisions and stores state; never accesses a machine directly."""
