"""What a job does about a guest that its updates have broken; ``protocol/logic/remedy.py`` orders the remedies.

``preparation`` finds the updates that may be downgraded, and ``decision`` gathers the facts for each choice.
``remedy_state.py`` keeps the progress in the journal, and ``undo_workflow.py`` does all this for an earlier patch.
The remedies themselves are in ``downgrade/automatic.py`` and ``rollback.py``.
"""
