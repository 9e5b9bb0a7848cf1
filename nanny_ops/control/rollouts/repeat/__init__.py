"""The further patches that a run gives a target whose first patch has not installed all updates.

Each patch is a *try*, and its steps are a *round*: snapshot, patch, reboot and checks. ``advance`` leads from one to
the next. ``catch_up`` repeats an incomplete patch, and ``rest`` chooses the updates that follow a rollback.
"""
