"""Programs of the system that a test needs, and that a user without root may lack."""

import shutil

import pytest


def need_program(name: str) -> str:
    """Return the path of a program; skip where it is missing, which with CI=true is a failure."""
    program = shutil.which(name)
    if program is None:
        pytest.skip(f"{name} is not installed; ./run setup installs it")
    return program
