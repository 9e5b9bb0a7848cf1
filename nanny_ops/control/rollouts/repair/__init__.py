"""The repair of a guest that is found broken after its patch job: after its reboot, by a later check, or by a client.

``choice`` asks ``protocol/logic/remedy.py`` for the next remedy, and ``drafts`` makes its order. ``bisection`` waits
for the search that follows a repair by downgrades.
"""
