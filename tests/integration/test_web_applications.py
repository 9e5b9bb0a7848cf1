"""Real processes on loopback: which of them the health check asks for pages, and what it makes of their answers."""

import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from types import SimpleNamespace

import pytest

from nanny_ops.machine.procedure import shell, target_query
from nanny_ops.machine.procedure.health import difference, fetching
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.machine.run import ProcessResult, run
from nanny_ops.machine.targets.target import MAX_ARGUMENTS
from tests.support.ports import free_port
from tests.support.processes import TIME_LIMIT

#: Each answer is a file with the name of the path: a status, a location and a page.
SITE = """
import os, pathlib, ssl, sys
from http.server import BaseHTTPRequestHandler, HTTPServer
class Page(BaseHTTPRequestHandler):
    def do_GET(self):
        status, location, page = pathlib.Path(self.path[1:] or "front").read_text().split("|")
        self.send_response_only(int(status)); self.send_header("Location", location); self.end_headers()
        self.wfile.write(page.encode())
server = HTTPServer(("127.0.0.1", int(sys.argv[1])), Page)
if os.path.exists("key.pem"):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER); context.load_cert_chain("cert.pem", "key.pem")
    server.socket = context.wrap_socket(server.socket, server_side=True)
print(flush=True)
server.serve_forever()
"""
SINK = """
import os, socket, sys
server = socket.create_server(("127.0.0.1", int(sys.argv[1])))
{prepare}
print(flush=True)
while True:
    client = server.accept()[0]
    with open("received", "ab") as file:
        {greet}
        file.write(client.recv(100))
    client.close()
"""
LOGIN = "200||<title>Notes</title><h1>Sign in</h1>"


@dataclass
class Guest:
    """This machine as a target, of which a look shows only the ports of the processes that a test has started."""

    max_arguments = MAX_ARGUMENTS
    folder: Path
    stack: ExitStack
    kind: str
    ports: list[int] = field(default_factory=list)

    def command(self, argv: Sequence[str], seconds: float) -> ProcessResult:
        return run(argv, timeout=seconds, cap=1 << 20)

    def start(self, source: str, **answers: str) -> str:
        """Start a program on a free port, and return the port with its address."""
        self.answer(**answers)
        port = free_port()
        script = self.folder / f"program{len(self.ports)}.py"
        script.write_text(source)
        process = subprocess.Popen([sys.executable, script, str(port)], cwd=self.folder, stdout=subprocess.PIPE)
        self.stack.enter_context(process)
        self.stack.callback(process.kill)
        assert process.stdout.readline() == b"\n"
        self.ports.append(port)
        return f"127.0.0.1:{port}"

    def answer(self, **answers: str) -> None:
        for name, text in answers.items():
            (self.folder / name).write_text(text)

    def before(self) -> Sample:
        return fetching.first(self._context(), self._read())

    def findings(self, before: Sample) -> list[str]:
        course = Course(before)
        now = fetching.again(self._context(), course, self._read(), is_carried=False)
        course.add(now, 0)
        return [finding.weight for finding in difference.find(course, now, ())]

    def _context(self) -> SimpleNamespace:
        vmid = 100 if self.kind == "qemu" else None
        return SimpleNamespace(job=SimpleNamespace(vmid=vmid, guest=self.kind), target=self)

    def _read(self) -> Sample:
        query = shell.query("listeners", seconds=int(TIME_LIMIT), max_output=14_000)
        (answer,) = target_query.run_queries(self, [query])
        own = tuple(f"listener\t{port}\t" for port in self.ports)
        # The unit is that of the test run, whose log says nothing of these processes.
        rows = [row.rpartition("\t")[0] + "\t-" for row in answer.output.splitlines() if row.startswith(own)]
        # A high port on loopback would pass for a private one.
        rows = [row.replace("0100007F", "00000000") for row in rows]
        ports = [f"port tcp/{port} 127.0.0.1 python3 app.service" for port in self.ports]
        return Sample(profile_rows=[*ports, "end a"], rows=rows)


@pytest.fixture
def guest(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Guest]:
    with ExitStack() as stack:
        yield Guest(tmp_path, stack, getattr(request, "param", "host"))


@pytest.mark.parametrize("guest", ["host", "qemu"], indirect=True)
def test_the_page_behind_a_redirect_is_compared_and_a_setup_page_is_firm(guest: Guest) -> None:
    place = guest.start(SITE, front="302|/login|", login=LOGIN)
    before = guest.before()
    assert before.pages == {f"http://{place}/": "200,"}
    guest.answer(front="302|/signin|", signin="200||<h1>A new look</h1>")
    assert guest.findings(before) == []
    guest.answer(signin="500||")
    assert guest.findings(before) == ["firm"]
    guest.answer(front="302|/setup|")
    assert guest.findings(before) == ["firm"]
    guest.answer(front="200||<h1>Create the first user</h1>")
    assert guest.findings(before) == ["firm"]


def test_an_application_that_was_never_set_up_is_no_worse(guest: Guest) -> None:
    guest.start(SITE, front="302|/install|")
    before = guest.before()
    assert len(before.setup_pages) == 1
    assert guest.findings(before) == []


def test_a_redirect_to_another_server_is_not_followed(guest: Guest) -> None:
    sink = guest.start(SINK.format(prepare="", greet="pass"))
    place = guest.start(SITE, front=f"302|http://{sink}/|")
    assert guest.before().pages == {f"http://{place}/": "302,"}
    assert not (guest.folder / "received").exists()


@pytest.mark.parametrize("guest", ["host", "qemu"], indirect=True)
def test_https_is_found_on_any_port(guest: Guest) -> None:
    command = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=notes.test -keyout key.pem -out cert.pem"
    subprocess.run(command.split(), cwd=guest.folder, check=True, capture_output=True)
    place = guest.start(SITE, front=LOGIN)
    assert guest.before().pages == {f"https://{place}/": "200,"}


@pytest.mark.parametrize(
    "prepare",
    [
        "import urllib.request",
        "import http.server; line = os.openpty()",
        "import http.server  # graphite on port {port}",
    ],
)
def test_a_sink_or_a_serial_bridge_gets_no_connection(guest: Guest, prepare: str, monkeypatch) -> None:
    port = free_port()
    monkeypatch.setattr(f"{__name__}.free_port", lambda: port)
    (guest.folder / "neighbour.py").write_text(SITE)
    guest.start(SINK.format(prepare=prepare.format(port=port), greet="pass"))
    assert guest.before().pages == {}
    assert not (guest.folder / "received").exists()


def test_a_server_that_speaks_first_gets_no_byte(guest: Guest) -> None:
    guest.start(SINK.format(prepare="import http.server", greet="client.sendall(b'220 ready')"))
    assert guest.before().pages == {}
    assert (guest.folder / "received").read_bytes() == b""


#: For each proxy its main file, and a file that this includes; then the sites, and the ports to which HTTP is passed.
CONFIGURATIONS = {
    "nginx": (
        "stream { server { listen 3306; proxy_pass 127.0.0.1:3307; } }\nhttp { include more/*; }",
        (
            "upstream app { server 127.0.0.1:3000; }\r\nserver {\r\n listen [::]:443 ssl; # server_name old.test;\r\n"
            " server_name *.x.test a.test\r\n b.test; location / { proxy_pass http://app/; } }"
        ),
    ),
    "apache2": (
        "IncludeOptional more/*",
        (
            "<VirtualHost *:443>\n servername a.test:443\n ServerAlias b.test\n ProxyPass / http://localhost:3000/\n"
            "</VirtualHost>"
        ),
    ),
    "haproxy": (
        (
            "defaults\n mode http\nfrontend web\n bind :443\n acl a hdr(host) -i a.test\n"
            " use_backend %[req.hdr(host),lower,map(FOLDER/more/file)]\nbackend app\n server one 127.0.0.1:3000 check\n"
            "listen db\n mode tcp\n bind :3306\n server one 127.0.0.1:3307"
        ),
        "b.test app",
    ),
    "caddy": (
        "{\n email me@x.test\n}\nimport more/*\n*.test {\n @b host b.test\n}",
        "\N{BYTE ORDER MARK}https://a.test {\n reverse_proxy /api/* localhost:3000 {\n  header_up Host x.test\n }\n}",
    ),
    "traefik": (
        "providers:\n  file:\n    directory: FOLDER/more",
        'rule: "Host(`a.test`) || Host(`b.test`)"\nservers:\n  - url: "http://127.0.0.1:3000"',
    ),
}


@pytest.mark.parametrize("program", CONFIGURATIONS)
def test_the_sites_and_upstreams_of_a_proxy_are_read(program: str, tmp_path: Path) -> None:
    main, included = CONFIGURATIONS[program]
    (tmp_path / "more").mkdir()
    (tmp_path / "main").write_text(main.replace("FOLDER", str(tmp_path)))
    (tmp_path / "more/file").write_text(included)
    script = (shell.FOLDER / "sites.sh").read_text()
    script += 'cd /proc; pid=$$ arguments="-c $1 -f $1 --configFile=$1"; print_sites "$2"'
    argv = ["sh", "-c", script, "sh", str(tmp_path / "main"), program]
    rows = run(argv, timeout=TIME_LIMIT, env={"PATH": "/usr/bin:/bin", "LC_ALL": "C"}).stdout.decode().splitlines()
    assert sorted(site.name for site in Sample(profile_rows=[], rows=rows).sites) == ["a.test", "b.test"]
    assert [row for row in rows if row.startswith("upstream")] == ["upstream\t3000"]
    assert "web\tremote" not in rows
