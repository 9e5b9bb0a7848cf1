"""Services of interpreters after Debian's packages were installed again, beside Debian's needrestart."""

import os
import re
from pathlib import Path

import pytest

from benchmarks._verdicts.server_image import package_image
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.systemd_machine import SystemdMachine
from nanny_ops.machine.packages.note import read
from nanny_ops.machine.procedure.health import uses
from nanny_ops.patch_scripts.assembled import assembled
from tests.machines.conftest import need_machines

pytestmark = pytest.mark.machine

#: The services that load an updated package. Of the others in SET_UP, only the jobs do.
STALE = {
    "shop": "python3-jinja2",
    "plain": "python3-six",
    "open-venv": "python3-six",
    "tickets": "libhttp-date-perl",
    "titled": "libhttp-date-perl",
    "chat": "node-ms",
    "wiki": "ruby-rack",
    "jobs": "libcommons-lang3-java",
}
#: The jobs in progress, and why each is left. The units of cron, ssh and unattended-upgrades are stand-ins.
LEFT = {
    "backup.service": "job",
    "nightly-job": "no_service",
    "login-job": "no_service",
    "unattended-upgrades.service": "protected",
}
UPDATED = sorted(set(STALE.values()))
PACKAGES = "needrestart gunicorn python3-flask libhttp-daemon-perl nodejs ruby openjdk-17-jre-headless"
SET_UP = r"""set -e
mkdir -p /opt/app; cd /opt/app
rm /etc/apt/apt.conf.d/99needrestart /etc/dpkg/dpkg.cfg.d/needrestart
service() {
    printf '[Service]\nWorkingDirectory=/opt/app\nExecStart=%s\n' "$2" >/etc/systemd/system/$1.service
    systemctl daemon-reload; systemctl restart $1
    until journalctl -u $1 | grep -q ': ready'; do systemctl is-active $1; sleep 0.2; done
}
wait='import time; print("ready", flush=True); time.sleep(9999)'
printf 'import flask\napp = flask.Flask("shop"); print("ready", flush=True)\n' >shop.py
printf 'import six\n%s\n' "$wait" | tee own.py >plain.py  # needrestart has one answer for each script
printf 'import os\nos.system("node -r ms -e 1")\n%s\n' "$wait" >caller.py
python3 -m venv --without-pip closed; touch closed/lib/python3.11/site-packages/six.py
python3 -m venv --without-pip --system-site-packages open
printf '#!/usr/bin/perl\nuse HTTP::Daemon;\n$0 = "desk: idle" if @ARGV; warn "ready"; sleep' >tickets; chmod +x tickets
printf 'use URI;\nwarn "ready"; sleep' >links.pl
echo 'require("ms"); console.log("ready"); setInterval(() => 1, 1e6)' >chat.js
printf 'require "rack"\nwarn "ready"; sleep' >wiki.rb
echo 'class App { public static void main(String[] words) throws Exception {
    System.out.println("ready"); Thread.sleep(9999999); } }' >App.java
java -m jdk.compiler/com.sun.tools.javac.Main App.java
service shop 'gunicorn -t 0 shop:app'
service plain 'env PYTHONPATH=/usr/lib/python3/dist-packages /usr/bin/python3 plain.py'
service restarted '/usr/bin/python3 plain.py'
service caller '/usr/bin/python3 caller.py'
service closed-venv '/opt/app/closed/bin/python own.py'
service open-venv '/opt/app/open/bin/python plain.py'
service tickets /opt/app/tickets
service titled '/opt/app/tickets titled'
service links 'perl links.pl'
service chat 'node chat.js'
service wiki 'ruby wiki.rb'
service jobs 'java -cp /usr/share/java/commons-lang3.jar:. App'
service other-jobs 'java App'
sed '1i #!/usr/bin/python3' plain.py | tee nightly-job >login-job; chmod +x *-job
service cron 'timeout 9999 ./nightly-job'
service ssh 'timeout 9999 ./login-job'
service unattended-upgrades '/usr/bin/python3 own.py'
service backup '/usr/bin/python3 own.py'
printf '[Timer]\nOnActiveSec=1d\n' >/etc/systemd/system/backup.timer; systemctl start backup.timer
# As Ansible does, a Python that is older than the update runs the patch, in another session.
mkfifo order result
printf 'import six, os\nprint("ready", flush=True)\nos.system("setsid -w sh <order >result")\n' >manager.py
service manager '/usr/bin/python3 manager.py'
sleep 2  # file times are compared in whole seconds
dpkg -i $(printf '/srv/debian/%s_*.deb ' "$@")
systemctl restart restarted
"""


def test_services_with_updated_modules_are_restarted_and_no_others(tmp_path: Path) -> None:
    need_machines()
    packages = ("--no-install-recommends", *PACKAGES.split(), *UPDATED)
    image = package_image(cache_dir(dict(os.environ)), "interpreters", "bookworm", packages)
    (tmp_path / "apt.sh").write_bytes(assembled("apt.sh"))
    with SystemdMachine(image, tmp_path) as machine:
        machine.put(tmp_path / "apt.sh", "/root/apt.sh")
        machine.must("sh", "-c", SET_UP, "sh", *UPDATED, timeout=600)
        theirs = set(re.findall(r"NEEDRESTART-SVC: (\S+)\.service", machine.must("needrestart", "-b", "-l", "-r", "l")))
        machine.must("sh", "-c", "chmod 644 /usr/share/perl5/URI.pm; touch /opt/app/caller.py")  # neither is an update
        machine.must("sh", "-c", "touch /srv/Packages; echo 'deb [trusted=yes] copy:/srv ./' >/etc/apt/sources.list")
        patch = ["sh", "/root/apt.sh", "--restart-services", "--inventory=none"]
        foreseen = read(machine.run([*patch, "--dry-run"]).stdout)
        used = machine.must(*uses.query(STALE.values(), *(f"{name}.service" for name in STALE)).argv)
        done = read(machine.run(["sh", "-c", 'cd /opt/app; echo "$*" >order; cat result', "sh", *patch]).stdout)

    expected = {f"{name}.service": [package] for name, package in STALE.items()}
    jobs = {name: ["python3-six"] for name in (*LEFT, "manager.service")}
    assert {item.name: item.packages for item in foreseen.stale} == expected | jobs
    assert theirs >= {"plain", "tickets", "jobs"}
    assert theirs <= set(STALE)
    assert sorted(done.restarted) == sorted(expected)
    assert {item.name: item.why for item in done.stale} == LEFT
    assert done.reboot_required is False
    for name, package in STALE.items():
        assert re.search(rf"^{name}\.service \w+ {package} ", used, re.MULTILINE)
