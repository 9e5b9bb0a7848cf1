"""What a failed patch leaves behind: the suspected versions, the target's condition, and what was undone.

Other packages import only ``condition``, ``failure_history``, ``held_versions``, ``recent_updates``, ``repair_check``,
``searches``, ``version_table`` and ``interface``.
"""
