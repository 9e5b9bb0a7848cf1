"""What a target skips: the holds of admins, the held suspects of failures, and the pins that enforce both.

Other packages import only ``pinning``, ``release``, ``skips``, ``store.hold_store``, ``update_supply``, ``withholding``
and ``interface``.
"""
