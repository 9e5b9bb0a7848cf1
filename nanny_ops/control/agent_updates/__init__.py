"""The task that updates an agent.

Other packages import none of its modules.
"""
