"""The logs of a target: one vocabulary for their lines, and the events before and since a patch."""
