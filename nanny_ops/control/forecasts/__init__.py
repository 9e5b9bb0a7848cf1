"""What a patch is expected to do before it runs: what will not work as ordered, and how long it will take.

Other packages import only ``estimate`` and ``forecast``.
"""
