"""Faults of real applications on one machine: the rules follow a service to its log, and a request to its server."""

import os
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import pytest

from nanny_ops.diagnosis.catalogue.builtin import expand
from nanny_ops.diagnosis.rule import load_rules
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.images.machine_image import machine_image
from nanny_ops.lab.systemd_machine import SystemdMachine
from nanny_ops.machine.run import ProcessResult
from nanny_ops.protocol.diagnosis import Diagnosis, Scope, StepResults
from tests.diagnosis_faults.play import Fault, investigate
from tests.machines.conftest import need_machines

pytestmark = pytest.mark.machine
PACKAGES = ("apache2", "cron", "curl", "haproxy", "nginx-light", "php8.2-fpm")
#: The machine shares this host's CPUs and disks, whose load other probes would rightly report.
PROBES = (
    "service|upstream|web_server|timer|cron_job|listener|failed_connection|port_conflict|failed_requirement"
    "|page_answer|replaced_configuration"
)
FUNCTIONS = r"""
site() { echo "server { listen 80; server_name shop.site.test; $1 }" >/etc/nginx/sites-enabled/default
  systemctl restart nginx; }
php() { cat >/opt/app/index.php; site 'root /opt/app; index index.php;
  location ~ [.]php$ { include snippets/fastcgi-php.conf; fastcgi_pass unix:/run/php/php8.2-fpm.sock; }'; }
visit() { curl -s -o /dev/null http://127.0.0.1/index.php; }
"""
RESET = """
systemctl disable -q --now nginx apache2 haproxy; systemctl disable -q --now app app.timer || true
rm -rf /etc/systemd/system/app.* /opt/app /etc/cron.d/app* /var/log/app /etc/php/7.4
truncate -s 0 /var/log/nginx/* /var/log/apache2/*
systemctl daemon-reload; systemctl reset-failed app || true; journalctl -q --rotate --vacuum-time=1ms; mkdir /opt/app
"""
#: Present in every case, and the cause of none.
UNTIDY = """
service legacy-sync '/bin/cat /etc/legacy.conf'
service exporter '/bin/sleep 900'; systemctl stop exporter
service lxcfs '/bin/sleep 900' '[Unit]\\nConditionPathExists=/no/such/file'
"""


@dataclass(frozen=True)
class Case:
    question: str
    script: str
    rule: str = ""
    names: str = ""


CASES = {
    "healthy": Case(
        "Visitors cannot reach the website, it does not load",
        """service app '/usr/bin/python3 -m http.server -b 127.0.0.1 8000'
        until curl -s -o /dev/null http://127.0.0.1:8000; do sleep 0.2; done
        site 'location / { proxy_pass http://127.0.0.1:8000; } # proxy_pass http://127.0.0.1:9;
        '; visit""",
    ),
    "old-socket": Case(
        "502 since the upgrade",
        """echo 'fastcgi_param DB hunter2; fastcgi_pass unix:/run/php/php7.4-fpm.sock;' >/opt/app/php.inc
        site 'location / { include /opt/app/php.inc; }'; visit""",
        "upstream-missing",
        "What listens instead: /run/php/php8.2-fpm.sock",
    ),
    "other-address": Case(
        "shop.site.test is down",
        """service app '/usr/bin/python3 -m http.server -b 127.0.0.2 8000'
        until curl -s -o /dev/null http://127.0.0.2:8000; do sleep 0.2; done
        printf 'frontend f\\n bind :80\\n default_backend shop\\nbackend shop\\n server a 127.0.0.1:8000\\n' \\
          >/etc/haproxy/haproxy.cfg
        systemctl start haproxy""",
        "upstream-missing",
        "127.0.0.2:8000",
    ),
    "old-environment": Case(
        "The planner is down",
        """mkdir -p /opt/app/venv/bin /opt/app/venv/lib/python3.9/site-packages/planner
        ln -s /usr/bin/python3 /opt/app/venv/bin/; echo 'home = /usr/bin' >/opt/app/venv/pyvenv.cfg
        echo 'import planner' >/opt/app/run.py
        service app '/opt/app/venv/bin/python3 /opt/app/run.py' '[Unit]\\nDescription=Shift planner'
        until systemctl -q is-failed app; do sleep 0.2; done""",
        "service-failed",
        "No module named 'planner'.*made for Python 3.9, but its interpreter is now 3.11",
    ),
    "reason-in-a-file": Case(
        "app.service does not start",
        """install -d -o www-data /var/log/app; install -m 600 /dev/null /opt/app/settings
        service app "/bin/sh -c 'cat /opt/app/settings 2>>/var/log/app/run.log'" User=www-data
        until systemctl -q is-failed app; do sleep 0.2; done""",
        "service-failed",
        "Permission denied.*the user www-data may not read it",
    ),
    "php-as-text": Case(
        "The site shows program text",
        """rm /var/www/html/index.html; echo '<?php $key = "hunter2";' >/var/www/html/index.php
        systemctl start apache2""",
        "php-not-executed",
        "/run/php/php8.2-fpm.sock",
    ),
    "fails-behind-a-redirect": Case(
        "shop.site.test shows an error since the upgrade",
        """mkdir -p /etc/php/7.4; cp -a /etc/php/8.2/fpm /etc/php/7.4; touch /etc/php/7.4/fpm/conf.d/20-mysqli.ini
        printf 'upload_max_filesize = 64M\nmysqli.default_pw = hunter2\n' >>/etc/php/7.4/fpm/php.ini
        service app "/bin/sh -c 'while sleep 0.1; do echo FATAL: cannot open the scanner; done'"
        echo '<?php mysqli_connect("localhost", "shop", "hunter2");' >/opt/app/login.php
        echo '<?php header("Location: /login.php?key=hunter2");' | php""",
        "request-logs-error",
        "500 at http://shop.site.test/login.php.*undefined function mysqli_connect.*7.4/fpm/conf.d has 20-mysqli",
    ),
    "says-it-in-its-own-words": Case(
        "http://shop.site.test/Cart gives 500",
        """cat >/opt/app/run.py <<'END'
from http.server import *
class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        print("Der Warenkorb braucht Schema 12", flush=True)
        self.send_error(500 if self.path == "/Cart" else 404)
HTTPServer(("127.0.0.1", 8000), Handler).serve_forever()
END
        service app '/usr/bin/python3 /opt/app/run.py'
        until curl -s -o /dev/null http://127.0.0.1:8000; do sleep 0.2; done
        site 'location / { proxy_pass http://127.0.0.1:8000; }'""",
        "request-logs-error",
        "app.service says: Der Warenkorb braucht Schema 12.*on port 8000 gives status 500",
    ),
    "style-sheet-unreadable": Case(
        "The shop has lost its layout",
        """install -m 600 /dev/null /opt/app/a.css; echo '<link rel="stylesheet" href="a.css?v=1">Shop' | php""",
        "request-logs-error",
        "/a.css has status 403.*the user www-data may not read it",
    ),
    "logs-for-its-owner-only": Case(
        "The shop is blank",
        """install -o www-data -m 640 /dev/null /opt/app/app.log
        echo '<?php file_put_contents("app.log", "hunter2\\n", FILE_APPEND); http_response_code(500);' | php""",
        names="/opt/app/app.log grew meanwhile",
    ),
    "warns-and-works": Case(
        "A customer says that the shop shows errors",
        """echo '<?php error_log("ERROR: cannot reach the newsletter"); echo "Shop";' | php
        echo 'server { listen 80; server_name old.site.test; return 500; }' >>/etc/nginx/sites-enabled/default
        systemctl restart nginx""",
    ),
    "skipped": Case("lxcfs does not run", "", "service-skipped", "ConditionPathExists=/no/such/file"),
    "cron": Case(
        "The invoices were not sent",
        "echo '0 3 * * * root /opt/app/invoices.sh -phunter2' >/etc/cron.d/app; touch /opt/app/invoices.sh",
        "cron-job-broken",
        "/opt/app/invoices.sh is not executable",
    ),
}


class WebMachine(SystemdMachine):
    def create(self) -> None:
        super().create()
        for name in ("apache2", "haproxy", "nginx"):  # they would compete for port 80
            (self.rootfs / f"etc/systemd/system/multi-user.target.wants/{name}.service").unlink()


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SystemdMachine]:
    need_machines()
    image = machine_image(cache_dir(dict(os.environ)), "bookworm", more=PACKAGES)
    with WebMachine(image, tmp_path_factory.mktemp("followed")) as started:
        started.must(*Fault(question="", script=UNTIDY).argv)
        yield started


def ask(machine: SystemdMachine, question: str) -> tuple[Diagnosis, list[StepResults]]:
    def run_inside(argv: Sequence[str], timeout: float, **_options: object) -> ProcessResult:
        return machine.run(argv, timeout=timeout)

    rules = [rule for rule in load_rules() if rule.probe.endswith(tuple(PROBES.split("|")))]
    return investigate(question, Scope(), "/usr/bin", run_inside, rules)


@pytest.mark.parametrize("name", CASES)
def test_diagnosis_finds_the_cause_despite_leftovers_of_other_faults(machine: SystemdMachine, name: str) -> None:
    case = CASES[name]
    machine.must(*Fault(question="", script=FUNCTIONS + RESET + case.script).argv)
    diagnosis, history = ask(machine, case.question)
    assert [cause.rule for cause in diagnosis.causes] == [case.rule] * bool(case.rule), diagnosis
    assert re.search(case.names, str(diagnosis.causes or diagnosis.leads))
    assert "hunter2" not in str(history)
    assert not re.search("ended first|unexpected output", str(diagnosis.unchecked))


def test_config_listings_have_no_side_effects_on_a_stopped_web_server(machine: SystemdMachine) -> None:
    machine.must(*Fault(question="", script=f"{RESET}rm -rf /var/lib/nginx/proxy /run/apache2").argv)
    for command in ("nginx -T", "apache2ctl -S"):
        assert b"does not run" in machine.run(expand(command.split()), timeout=60).stdout
    machine.must("sh", "-c", "test ! -e /var/lib/nginx/proxy -a ! -e /run/apache2")
    machine.must("sh", "-c", "echo 'server { listen 80; }' >/etc/nginx/sites-enabled/default; nginx -T")
    machine.must("test", "-d", "/var/lib/nginx/proxy")
