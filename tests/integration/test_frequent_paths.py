"""A real nginx on loopback: which paths of its access log the health check requests, and what a failure weighs."""

import http.client
import os
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from nanny_ops.machine.procedure.health import difference, fetching, path_fetching
from nanny_ops.machine.procedure.health.judgement import Judgement
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.machine.run import ProcessResult, run
from nanny_ops.machine.targets.target import MAX_ARGUMENTS
from tests.support.ports import free_port
from tests.support.processes import TIME_LIMIT
from tests.support.waiting import until

pytestmark = pytest.mark.process
#: A file with the name of a status makes everything below /app/ answer with it.
CONFIGURATION = """daemon off; master_process off; pid {root}/pid; error_log {root}/error.log; events {{}}
http {{
    access_log {root}/var/log/nginx/access.log;
    {folders}
    server {{
        listen 127.0.0.1:{port};
        location /app/ {{ {statuses} return 200 app; }}
        location /gone {{ if (-f {root}/gone) {{ return 404; }} return 200 page; }}
        location / {{ return 200 page; }}
    }}
}}
"""
STATUSES = (302, 401, 404, 444, 500, 503)


@dataclass
class Guest:
    """This machine as a target, of which a look shows only the test's nginx and its logs."""

    max_arguments = MAX_ARGUMENTS
    root: Path
    port: int
    kind: str

    def command(self, argv: Sequence[str], seconds: float) -> ProcessResult:
        return run(["env", f"NANNY_ROOT={self.root}", *argv], timeout=seconds, cap=1 << 20)

    def visit(self, path: str, times: int = 3, method: str = "GET") -> None:
        for _ in range(times):
            connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=TIME_LIMIT)
            connection.request(method, path)
            connection.getresponse().read()
            connection.close()

    def checked(self) -> set[str]:
        """Return the paths that the health check has requested."""
        self.visit("/", 1)  # nginx has logged all earlier requests by then
        lines = (self.root / "var/log/nginx/access.log").read_text().splitlines()
        return {line.split()[6] for line in lines if "nanny-ops" in line}

    def before(self) -> Sample:
        look = fetching.first(self._context(), self._read())
        return replace(look, paths=path_fetching.first(self._context(), look))

    def now(self, before: Sample) -> Sample:
        look = fetching.again(self._context(), Course(before), self._read(), is_carried=False)
        return replace(look, paths=path_fetching.again(self._context(), before, look))

    def _context(self) -> Any:
        job = SimpleNamespace(vmid=100 if self.kind == "qemu" else None, guest=self.kind)
        return SimpleNamespace(job=job, target=self)

    def _read(self) -> Sample:
        rows = [f"listener\t{self.port}\t{self.port}\t00000000\t7\tnginx\tnginx.service", f"says\t7\t{self.port}\thttp"]
        return Sample(profile_rows=[f"port tcp/{self.port} 0.0.0.0 nginx nginx.service", "end a"], rows=rows)


@pytest.fixture
def guest(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Guest]:
    nginx = shutil.which("nginx", path=f"{os.environ['PATH']}:/usr/sbin")
    if nginx is None:
        pytest.skip("nginx is not installed")
    (tmp_path / "var/log/nginx").mkdir(parents=True)
    made = Guest(tmp_path, free_port(), getattr(request, "param", "lxc"))
    folders = " ".join(
        f"{name}_temp_path {tmp_path}/t;" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    statuses = " ".join(f"if (-f {tmp_path}/{status}) {{ return {status}; }}" for status in STATUSES)
    text = CONFIGURATION.format(root=tmp_path, port=made.port, folders=folders, statuses=statuses)
    (tmp_path / "nginx.conf").write_text(text)
    with subprocess.Popen([nginx, "-e", "stderr", "-c", tmp_path / "nginx.conf"]) as process:
        try:
            until((tmp_path / "pid").exists, "nginx")
            yield made
        finally:
            process.kill()


def paths(look: Sample) -> list[str]:
    return ["/" + url.split("/", 3)[3] for url in look.paths]


@pytest.mark.parametrize("guest", ["lxc", "qemu"], indirect=True)
def test_the_five_most_frequent_paths_that_still_succeed_are_kept(guest: Guest) -> None:
    for times, path in enumerate(["/f", "/e", "/d", "/c", "/b", "/app/", "/gone"], 3):
        guest.visit(path, times)
    (guest.root / "gone").touch()
    assert paths(guest.before()) == ["/app/", "/b", "/c", "/d", "/e"]


def test_no_path_that_a_visitor_could_misuse_is_requested(guest: Guest) -> None:
    for path in ("/logout", "/admin/", "/list?x=1", "/s/aB3xK9", "/item/7", "/a/../b", "//b.test/", "/a%2Fb", "/a.css"):
        guest.visit(path, 9)
    guest.visit("/form", 9, "POST")
    guest.visit("/rare", 2)
    guest.visit("/app/")
    before = guest.before()
    front = next(iter(before.pages))
    guest.now(replace(before, paths={f"{front}reset": 200, f"{front}a?b": 200, **before.paths}))
    assert guest.checked() == {"/", "/app/"}


@pytest.mark.parametrize("status", [200, *STATUSES])
def test_a_path_that_fails_after_the_patch_is_reported_and_rolls_nothing_back(guest: Guest, status: int) -> None:
    guest.visit("/app/")
    before = guest.before()
    (guest.root / str(status)).touch()
    now, judgement, at = guest.now(before), Judgement(Course(before), 0, undoes_losses=True), 0.0
    while not judgement.result:
        judgement.see(now, at, may_remedy=True)
        assert judgement.to_remedy == []
        at += judgement.pause
    answer = {404: "status 404", 444: "no answer", 500: "status 500"}.get(status)
    assert judgement.result == ("degraded" if answer else "healthy")
    assert (f"/app/ gave status 200 and now gives {answer}." in judgement.reason) == bool(answer)
    assert difference.lost_states(before, now, ()) == []
