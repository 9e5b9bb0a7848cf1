"""Which files an interpreter has loaded, and when their update makes its service stale."""

import os
import time
from pathlib import Path

import pytest

from tests.unit.patch_scripts.service_system import UPTIME, ServiceSystem

pytestmark = [pytest.mark.process, pytest.mark.safeguard]

SITE = "usr/lib/python3/dist-packages"
#: The files of all cases. The working directory of each process is ``app``.
FILES = {
    "app/main.py": "import lib",
    "app/shop.py": "",
    "app/server/__init__.py": "",
    "app/server/__main__.py": "",
    "extra/lib.py": "",
    f"{SITE}/lib.py": "try: import deep",
    f"{SITE}/deep.cpython-311-x86_64-linux-gnu.so": "import shop",
    "closed/pyvenv.cfg": "include-system-site-packages = false",
    "open/pyvenv.cfg": "include-system-site-packages = true",
    "app/main.pl": "#!/usr/bin/perl\nuse Lib;",
    "app/own/Lib.pm": "",
    "usr/share/perl5/Lib.pm": "",
    "usr/share/perl5/Early.pm": "",
    "app/main.js": "require('lib'); require('util')",
    "usr/share/nodejs/lib/package.json": '"main": "start.js",\n"dependencies": {\n"deep": "1"\n},\n"util": "1"',
    "usr/share/nodejs/lib/start.js": "",
    "usr/share/nodejs/deep/index.js": "",
    "usr/share/nodejs/util/index.js": "",
    "app/main.rb": "require 'lib'",
    "usr/lib/ruby/vendor_ruby/lib.rb": "",
    "app/main.php": "include 'Lib.php';",
    "usr/share/php/Lib.php": "",
    "app/main.sh": "import lib",
    "app/main.jar": "",
    "app/jars/lib.jar": "",
}
PYTHON = {"main.py", "lib.py", "deep.cpython-311-x86_64-linux-gnu.so"}


@pytest.fixture
def machine(tmp_path: Path) -> ServiceSystem:
    machine = ServiceSystem(tmp_path)
    for path, text in FILES.items():
        machine.write(path, f"{text}\n")
    return machine


def loaded(machine: ServiceSystem, process: Path) -> list[Path]:
    rows = machine.shell(f"printf 'app\\t{process.name}\\n' | loaded_code 100").lines
    return [Path(row.split("\t")[2]).relative_to(machine.root) for row in rows]


@pytest.mark.parametrize(
    ("program", "command", "names"),
    [
        ("python3.11", "python3 -u -W ignore main.py", PYTHON),
        ("python3.11 (deleted)", "python3 main.py", PYTHON),
        ("python3.11", "python3 -m server -b :80 shop:app", {"__init__.py", "__main__.py", "shop.py"}),
        ("python3.11", "python3 main.py -A shop", {*PYTHON, "shop.py"}),
        ("python3.11", "python3 -c main.py", set()),
        ("python3.11", "../closed/bin/python3 main.py", {"main.py"}),
        ("python3.11", "../open/bin/python3 main.py", PYTHON),
        ("perl", "perl -MEarly main.pl", {"main.pl", "Lib.pm", "Early.pm"}),
        ("perl", "perl -e main.pl", set()),
        ("node", "node main.js", {"main.js", "package.json", "start.js", "index.js"}),
        ("node", "node -r deep absent.js", {"index.js"}),
        ("ruby3.1", "ruby main.rb", {"main.rb", "lib.rb"}),
        ("php8.2", "php -d a=b main.php", {"main.php", "Lib.php"}),
        ("dash", "sh main.sh", {"main.sh"}),
        ("busybox", "sh -c main.sh", set()),
        ("java", "java -jar main.jar", {"main.jar"}),
        ("java", "java -cp main.jar:jars/* Main", {"main.jar", "lib.jar"}),
        ("nginx", "nginx main.py", set()),
    ],
)
def test_command_line_leads_to_the_loaded_files(
    machine: ServiceSystem, program: str, command: str, names: set[str]
) -> None:
    process = machine.process("app", program=f"{machine.root}/usr/bin/{program}", argv=command.split())
    assert sorted(path.name for path in loaded(machine, process)) == sorted(names)


@pytest.mark.parametrize(
    ("command", "environment", "files"),
    [
        ("python3 main.py", {"PYTHONPATH": "../extra"}, {"app/main.py", "extra/lib.py"}),
        ("python3 -m absent", {"FLASK_APP": "shop"}, {"app/shop.py"}),
        ("python3 -m absent", {"DJANGO_SETTINGS_MODULE": "shop"}, {"app/shop.py"}),
        ("perl main.pl", {"PERL5LIB": "own"}, {"app/main.pl", "app/own/Lib.pm"}),
        ("perl -I own main.pl", {}, {"app/main.pl", "app/own/Lib.pm"}),
        ("java Main", {"CLASSPATH": "main.jar"}, {"app/main.jar"}),
    ],
)
def test_search_path_of_a_process_comes_before_that_of_the_system(
    machine: ServiceSystem, command: str, environment: dict[str, str], files: set[str]
) -> None:
    argv = command.split()
    process = machine.process("app", program=f"{machine.root}/usr/bin/{argv[0]}", argv=argv, environment=environment)
    assert set(map(str, loaded(machine, process))) == files


def test_process_with_a_title_is_read_by_the_command_of_its_unit(machine: ServiceSystem) -> None:
    machine.write("units/shop.service", "ExecStart={ path=/usr/bin/perl ; argv[]=/usr/bin/perl main.pl ; pid=7 }\n")
    program = f"{machine.root}/usr/bin/perl"
    process = machine.process("shop", "/system.slice/shop.service", program=program, argv=["shop: worker"])
    assert {path.name for path in loaded(machine, process)} == {"main.pl", "Lib.pm"}


def test_open_jar_that_was_replaced_is_loaded_code(machine: ServiceSystem) -> None:
    process = machine.process("java", argv=["java", "Main"])
    (process / "fd").mkdir()
    (process / "fd/4").symlink_to(f"{machine.root}/usr/share/java/old.jar (deleted)")
    assert loaded(machine, process) == [Path("usr/share/java/old.jar")]


def with_service(machine: ServiceSystem, name: str = "shop", *, started: int = 0) -> Path:
    """Add a service whose module belongs to a package, and return its process."""
    machine.write("dpkg/info/python3-lib.list", f"{machine.root}/{SITE}/lib.py\n")
    program, group = f"{machine.root}/usr/bin/python3.11", f"/system.slice/{name}.service"
    return machine.process(name, group, maps="", program=program, argv=["python3", "main.py"], started=started)


def test_service_is_stale_if_a_package_has_replaced_its_module(machine: ServiceSystem) -> None:
    with_service(machine)
    run = machine.patch("--inventory=none")
    assert [(one.name, one.packages) for one in run.notes.stale] == [("shop.service", ["python3-lib"])]
    assert not (machine.root / "work/code-unread").exists()


def test_service_that_started_after_the_change_of_its_module_is_not_stale(machine: ServiceSystem) -> None:
    with_service(machine, started=UPTIME)
    os.utime(machine.root / "dpkg/info/python3-lib.list", (time.time() + 100,) * 2)
    assert machine.patch("").left == {}


def test_changed_module_whose_package_is_older_than_the_service_does_not_count(machine: ServiceSystem) -> None:
    with_service(machine)
    os.utime(machine.root / "dpkg/info/python3-lib.list", (1000, 1000))
    assert machine.patch("").left == {}


def test_module_with_a_time_in_the_future_does_not_count(machine: ServiceSystem) -> None:
    with_service(machine)
    machine.write("bin/date", f"#!/bin/sh\necho {int(time.time()) - 100}.5\n")
    assert machine.patch("").left == {}


def test_modules_of_proxmox_daemons_and_of_another_root_directory_do_not_count(machine: ServiceSystem) -> None:
    with_service(machine, "pvedaemon")
    link = with_service(machine) / "root"
    link.unlink()
    link.symlink_to(machine.root / "app")
    assert machine.patch("").left == {}


@pytest.mark.parametrize("failure", ["loaded_code() { return 124; }", "install_times() { :; }"])
def test_failed_reading_of_modules_is_reported(machine: ServiceSystem, failure: str) -> None:
    with_service(machine)
    assert any("could not be read" in line for line in machine.patch("", failure).lines)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("/lib/libz.so.1.2.13", "/usr/lib/libz.so.1.3"),
        ("/usr/sbin/nginx.dpkg-new", "/usr/sbin/nginx"),
        ("/usr/sbin/nginx;65a1b2c3", "/usr/sbin/nginx"),
        ("/usr/share/java/log4j-2.17.jar", "/usr/share/java/log4j-2.19.jar"),
    ],
)
def test_replaced_file_is_matched_with_the_package_of_its_successor(machine: ServiceSystem, old: str, new: str) -> None:
    machine.write("dpkg/info/owner.list", f"{new}\n")
    machine.write("dpkg/info/other.list", "/usr/lib/libz.so.10.1\n/usr/sbin/nginx-debug\n")
    machine.process("app", maps=f"7f00-7f01 r-xp 0 08:01 42 {old} (deleted)")
    assert machine.patch("--inventory=none").notes.stale[0].packages == ["owner"]
