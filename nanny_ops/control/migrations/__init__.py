"""The steps of an upgrade that need today's code or the secret key.

A revision in ``db/migrations`` imports nothing of this package. These steps may, so they run after the last revision,
in the same transaction. ``steps`` lists them.
"""
