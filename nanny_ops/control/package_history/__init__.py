"""The package history, for auditors: one stored row for each change of a package on a host or guest.

``recording`` writes the rows when a task ends, ``differences`` decides what they are, and ``export`` reads them. A row
has its own copy of all names, so that it outlives its guest, its task and its users.

Other packages import only ``interface``.
"""
