"""What people read about a failure: its cause, what has been done about it, and the next steps.

Other packages import only ``downgrade_offer``, ``downgrade_search``, ``patch_details``, ``target_details`` and
``interface``.
"""
