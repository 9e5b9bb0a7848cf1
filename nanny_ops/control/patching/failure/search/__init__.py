"""The search for the update that has broken a target: what is known, and what to try next.

``pool`` and ``state`` are pure, and know neither orders nor time. ``control/rollouts/tries`` orders the tries of a run.
"""
