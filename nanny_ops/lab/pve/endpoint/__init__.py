"""The handlers of the calls: one module per family of paths, each with a tuple ``ROUTES``."""
