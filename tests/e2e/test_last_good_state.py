"""An upgrade moves a broker to loopback, in a real container without systemd, with the real agent and control plane."""

import contextlib
import json
import subprocess
from collections.abc import Iterator

import pytest

from nanny_ops.diagnosis.rule import load_rules
from nanny_ops.lab.images.deb import Deb
from nanny_ops.lab.lab import Lab
from tests.e2e.agent_process import PROGRAM
from tests.e2e.site import Site
from tests.e2e.test_investigation import ended, place

pytestmark = pytest.mark.lxc
#: Arguments: the address to listen on, and the content type of its page.
BROKER = r"""
use IO::Socket::INET;
$0 = "broker";
$server = IO::Socket::INET->new(LocalAddr => "$ARGV[0]:1883", Listen => 9, ReuseAddr => 1) or die;
open $file, ">", "/run/broker.pid"; print $file "$$\n"; close $file;
while ($client = $server->accept) {
    1 while <$client> =~ /\S/;
    print $client "HTTP/1.0 200 OK\r\nContent-Type: $ARGV[1]\r\n\r\n"; close $client;
}
"""
START = """#!/bin/sh
[ ! -e /run/broker.pid ] || {{ kill "$(cat /run/broker.pid)"; rm /run/broker.pid; }}
while grep -q ':075B .* 0A ' /proc/net/tcp; do sleep 0.1; done
setsid perl /opt/broker {} {} </dev/null >/dev/null 2>&1 &
until [ -s /run/broker.pid ]; do sleep 0.1; done
"""
LOOPBACK = "TCP port 1883 of broker listened on 0.0.0.0 and now listens only on 127.0.0.1"
PAGE = "gave status 200 with the type text/html and now gives status 200 with the type text/plain"


@pytest.fixture(scope="module")
def site(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """Most of an investigation's time goes to the lab's pvesh, so only the rules of this comparison are on."""
    rules = tmp_path_factory.mktemp("rules")
    unused = (f"[{rule.name}]\nenabled = false\n" for rule in load_rules() if rule.probe != "state_change")
    (rules / "off.toml").write_text("".join(unused))
    made = Site(lab, tmp_path_factory.mktemp("state") / "site", lab.nodes[:1], {"NANNY_RULE_DIR": str(rules)})
    with contextlib.ExitStack() as stack:
        stack.callback(made.close)
        made.open()
        made.renew(made.post.vmid)
        stack.callback(made.renew, made.post.vmid)
        yield made


def on_node(site: Site, *words: str) -> str:
    """Run nanny-agent for the container, with no word of a control plane."""
    argv = [PROGRAM, *words, "--guest", str(site.post.vmid), "--state-dir", str(site.post.agent.state_dir)]
    environment = {"PATH": site.post.agent.environment()["PATH"]}
    return subprocess.run(argv, env=environment, capture_output=True, text=True, timeout=200, check=True).stdout


def test_patch_reports_a_lost_listener_and_a_later_investigation_finds_it(site: Site) -> None:
    vmid, container = site.post.vmid, site.container(site.post.vmid)
    subprocess.run(["nsenter", f"--net=/proc/{container.pid()}/ns/net", "ip", "link", "set", "lo", "up"], check=True)
    (container.rootfs / "opt/broker").write_text(BROKER)
    site.inside(vmid, "sh", "-c", START.format("0.0.0.0", "text/html"))
    assert "200,text/html" in on_node(site, "profile", "--page", "http://localhost:1883/")
    upgrade = Deb("nanny-demo-lib", "2.6-1", scripts={"postinst": START.format("127.0.0.1", "text/plain")})
    site.lab.repository(vmid).add(upgrade)

    patched = site.execute()
    assert (patched["outcome"], patched["lost"]) == ("ok", f"Lost since the patch: {LOOPBACK}."), site.logs()
    assert site.execute(mode="dry-run")["report"]["service_changes"] is None

    question = "The sensors stopped reporting"
    by_plane = ended(site, place(site, "/api/investigations", issue=question))["diagnosis"]
    rules = site.server.env["NANNY_RULE_DIR"]
    by_node = json.loads(on_node(site, "diagnose", question, "--rules", rules, "--json"))
    assert [cause["rule"] for cause in by_plane["causes"]] == ["failed-patch", "listener-now-loopback"], by_plane
    assert [cause["rule"] for cause in by_node["causes"]] == ["listener-now-loopback"], by_node
    for diagnosis in (by_plane, by_node):
        assert LOOPBACK in diagnosis["root_cause"]
        assert PAGE in diagnosis["leads"][0]["title"]
        assert any(LOOPBACK in entry["text"] and entry["related"] for entry in diagnosis["timeline"])
