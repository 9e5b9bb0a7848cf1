"""The daemon on a node: one link, one spool, one worker. All access to the system goes through ``machine``."""
