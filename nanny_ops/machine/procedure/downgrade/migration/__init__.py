"""Whether an update has converted data, which its previous version might destroy.

``data_files`` lists the files in a guest's data folders, ``changes`` compares two lists, and ``signs`` ties the result
to the updates of a patch. ``data_copy`` protects the data of a guest that has neither snapshots nor backups.
"""
