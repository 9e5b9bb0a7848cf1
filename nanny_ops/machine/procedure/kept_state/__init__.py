"""Keep the state of a guest before a rollback or a downgrade, so that neither destroys data for good.

``method`` chooses how, ``keeping`` does it, ``recovery`` writes the commands that read the files, ``expiry`` removes
what is old, and ``sharing`` finds other users of the volumes. ``patch_job`` has the calls for the steps of a patch.
"""
