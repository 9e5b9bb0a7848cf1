"""``./run test due``: every test of the project on one commit, as a release demands."""
