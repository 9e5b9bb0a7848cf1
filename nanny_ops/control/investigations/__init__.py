"""Investigations: their turns, the advice of models, and what starts one."""
