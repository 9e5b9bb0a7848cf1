"""httpx comes without the libraries of its own command."""

import subprocess
import sys

import pytest

from tests.support.processes import TIME_LIMIT


@pytest.mark.parametrize("module", ["nanny_ops.agent.client", "nanny_ops.client"])
def test_it_brings_no_command(module: str) -> None:
    code = f"import sys, {module}; print(*({{'click', 'rich', 'pygments'}} & set(sys.modules)))"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=TIME_LIMIT, check=True)
    assert done.stdout.strip() == ""
