"""The parts of ``./run bench mutants``."""
