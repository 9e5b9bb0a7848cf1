"""The admin's checks in checks.d, under each shell and awk; only root's files are run, so this needs root."""

import os
import tempfile
from collections.abc import Iterator
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path
from threading import Thread

import pytest

from nanny_ops.machine.procedure import probe_checks, shell
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.target_query import QueryResult
from nanny_ops.machine.run import run
from nanny_ops.protocol.probe import CHECKS_FOLDER, Probe
from tests.integration.test_guest_examples import example
from tests.support.processes import TIME_LIMIT
from tests.support.shells import SHELLS, path_for

NOBODY = 65534
MARKED = "it begins with a byte order mark, so its interpreter is not found; save it as UTF-8 without that mark"


@pytest.fixture
def checks() -> Iterator[Path]:
    if os.geteuid() != 0:
        pytest.skip("only root's checks are run")
    with tempfile.TemporaryDirectory() as made:
        (Path(made) / "checks.d").mkdir(mode=0o755)
        yield Path(made) / "checks.d"


def add(folder: Path, name: str, text: str, mode: int = 0o755) -> Path:
    (folder / name).write_bytes(text.encode())
    (folder / name).chmod(mode)
    return folder / name


def results(folder: Path, its_shell: list[str], *options: str) -> dict[str, tuple[int, str]]:
    _sh, *arguments = shell.query("plugins", str(folder), *options, seconds=1, max_output=1).argv
    done = run([*its_shell, *arguments], timeout=TIME_LIMIT, env={"PATH": path_for(its_shell)})
    *rows, last = done.stdout.decode().splitlines()
    assert last == "end"
    return Sample(profile_rows=[], rows=rows).plugins


@pytest.mark.parametrize("its_shell", SHELLS, ids=lambda words: words[0])
def test_each_check_gives_its_code_and_first_line_or_why_it_cannot_run(checks: Path, its_shell: list[str]) -> None:
    add(checks, "good", "#!/bin/sh\necho 'OK - 3 users|users=3'\n")
    add(checks, "the shop.sh", "#!/bin/sh\nprintf 'CRITICAL\\tno cart\\nend\\n0'; exit 2\n")
    add(checks, "seven", "#!/bin/sh\necho down; exit 7\n")
    add(checks, "silent", "#!/bin/sh\nexit 1\n")
    add(checks, "from-windows", "#!/bin/sh\r\nexit 0\r\n")
    add(checks, "marked", "\N{BYTE ORDER MARK}#!/bin/sh\nexit 0\n")
    add(checks, "marked-forgotten", "\N{BYTE ORDER MARK}#!/bin/sh\n", 0o644)
    add(checks, "forgotten", "#!/bin/sh\n", 0o644)
    add(checks, "open", "#!/bin/sh\n", 0o757)
    os.chown(add(checks, "foreign", "#!/bin/sh\n"), NOBODY, NOBODY)
    for name in ("README", "old.dpkg-old", "off.disabled", "a.orig", "a.OLD", "a.save.1", "a.ucf-old", "#a#"):
        add(checks, name, "exit 2\n", 0o644 if name == "README" else 0o755)
    (checks / "linked").symlink_to("/bin/true")
    (checks / "dangling").symlink_to("/missing")
    assert results(checks, its_shell) == {
        "good": (0, "OK - 3 users"),
        "the shop.sh": (2, "CRITICAL no cart"),
        "seven": (7, "its exit code is 7, not 0, 1 or 2. down"),
        "silent": (1, ""),
        "linked": (0, ""),
        "from-windows": (3, "its lines end with CRLF, so its interpreter is not found; save it with LF"),
        "forgotten": (3, "it is not executable; use 'chmod +x', or end its name with .disabled"),
        "marked": (3, MARKED),
        "marked-forgotten": (3, "it is not executable; use 'chmod +x', or end its name with .disabled"),
        "open": (3, "another user than root may change it or its folder"),
        "foreign": (3, "another user than root may change it or its folder"),
        "dangling": (3, "it is a link to a file that is missing"),
    }


def test_nothing_runs_from_a_folder_that_another_user_may_replace(checks: Path) -> None:
    add(checks, "good", f"#!/bin/sh\ntouch {checks}/ran\n")
    os.chown(checks.parent, NOBODY, NOBODY)
    assert results(checks, ["dash"])["good"][0] == 3
    assert not (checks / "ran").exists()


def test_the_daily_check_runs_none_and_names_those_that_cannot_run(checks: Path) -> None:
    add(checks, "good", f"#!/bin/sh\ntouch {checks}/ran\n")
    add(checks, "binary", "\x7fELF", 0o644)
    assert list(results(checks, ["dash"], "--no-run")) == ["binary"]
    assert not (checks / "ran").exists()


def test_a_missing_folder_has_no_checks(checks: Path) -> None:
    assert results(checks / "missing", ["dash"]) == {}


@pytest.mark.parametrize(
    ("page", "result"), [("<button>Add to cart</button>", 0), ("No products", 2), (None, 2)], ids=["ok", "empty", "404"]
)
def test_the_example_of_the_manual_passes_only_if_the_shop_lists_products(
    checks: Path, tmp_path: Path, page: str | None, result: int
) -> None:
    if page is not None:
        (tmp_path / "products").write_text(page)
    with HTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path)) as shop:
        Thread(target=shop.handle_request, daemon=True).start()
        add(checks, "shop", example("patching.md", "Add to cart").replace(":3000", f":{shop.server_port}"))
        code, line = results(checks, ["dash"])["shop"]
    assert code == result
    assert (line == "The shop lists no products.") is (result == 2)


def probed(folder: Path, its_shell: list[str], name: str) -> probe_checks.Health:
    probe = Probe(kind="check", unit=name)
    _sh, *arguments = (str(folder) if word == CHECKS_FOLDER else word for word in probe_checks.build_query(probe).argv)
    done = run([*its_shell, *arguments], timeout=TIME_LIMIT, env={"PATH": path_for(its_shell)})
    return probe_checks.evaluate(probe, QueryResult(code=done.exit_code, output=done.stdout.decode()))


@pytest.mark.parametrize("its_shell", SHELLS, ids=lambda words: words[0])
def test_a_check_probe_passes_with_0_fails_with_1_or_2_and_is_unknown_otherwise(
    checks: Path, its_shell: list[str]
) -> None:
    for code in range(4):
        add(checks, f"exit {code}", f"#!/bin/sh\necho 'No cart.'; exit {code}\n")
    found = [probed(checks, its_shell, f"exit {code}") for code in range(4)]
    assert [healthy for healthy, _ in found] == [True, False, False, None]
    assert found[2][1] == "/etc/nanny-ops/checks.d/exit 2 exited with 2. No cart."
    assert "gave no result: its exit code is 3" in found[3][1]


@pytest.mark.parametrize("its_shell", SHELLS, ids=lambda words: words[0])
def test_a_check_probe_runs_nothing_but_a_listed_script_of_root(checks: Path, its_shell: list[str]) -> None:
    mark = checks.parent / "ran"
    script = f"#!/bin/sh\n: >{mark}\n"
    for folder, name in ((checks, "shop"), (checks, "shop.bak"), (checks.parent, "outside")):
        add(folder, name, script)
    add(checks, "writable", script, mode=0o777)
    for name in ("missing", "", "*", "sho?", "shop.bak", "../outside", "./shop", "--no-run", f"$(: >{mark})"):
        healthy, reason = probed(checks, its_shell, name)
        assert (healthy, "does not exist" in reason) == (None, True), name
    healthy, reason = probed(checks, its_shell, "writable")
    assert (healthy, "another user than root" in reason) == (None, True)
    assert not mark.exists()
    assert probed(checks, its_shell, "shop") == (True, "")
    assert mark.exists()
