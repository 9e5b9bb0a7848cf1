"""The network of a target, read from the kernel in namespaces of its own, also with nothing but BusyBox."""

import shlex
import subprocess
import sys
from collections.abc import Callable

import pytest

from nanny_ops.machine.procedure import shell
from nanny_ops.machine.procedure.health import difference, sample
from nanny_ops.machine.procedure.health.network_reading import Peer
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.protocol.dependency import Connection

pytestmark = pytest.mark.lxc
SETUP = """
mount -t tmpfs tmpfs /run; mkdir /run/etc; cp -a /etc/alternatives /run/etc; mount --bind /run/etc /etc
mkdir /etc/network /etc/init.d /run/bin; busybox --install -s /run/bin; rm /run/bin/ip
card() { ip link add $1 up type veth peer name veth$1; ip link set veth$1 up; ip address add $2/24 dev $1; }
route() { ip route add default via 192.0.2.1; }
ip link set lo up; card eth0 192.0.2.5; route; card docker0 172.17.0.1; echo nameserver 192.0.2.53 >/etc/resolv.conf
"""
NEW_ADDRESS = "ip address flush dev eth0; ip address add 192.0.2.6/24 dev eth0; route"
#: A second machine, with a server on port 5432 and a name server that sends each question back.
PEER = f"""
ip netns add far; ip link set vetheth0 netns far; ip -n far address add 192.0.2.53/24 dev vetheth0
ip -n far link set vetheth0 up; mkfifo /run/ready
nsenter --net=/run/netns/far {sys.executable} -ISc '
import socket
tcp, udp = socket.create_server(("", 5432)), socket.socket(type=socket.SOCK_DGRAM)
udp.bind(("", 53))
print(flush=True)
while True:
    question, client = udp.recvfrom(512)
    udp.sendto(question[:2] + bytes([129, 128]) + question[4:], client)' >/run/ready &
read -r _ </run/ready
"""
CLIENT = "bash -c 'exec 3<>/dev/tcp/192.0.2.53/5432; echo >/run/ready; exec sleep 60' & read -r _ </run/ready"
Play = Callable[[str], list[Sample]]


@pytest.fixture(params=["/usr/bin", "/run/bin"], ids=["debian", "busybox"])
def play(request: pytest.FixtureRequest) -> Play:
    """Run lines of shell, and return the network at each ``look`` and ``reach`` in them."""
    queries = {"look": sample.network_query(), "reach": shell.query("network/reach", seconds=1, max_output=1)}
    functions = [
        f'{name}() {{ PATH={request.param} {shlex.join(query.argv)} "$@" || true; echo =; }}'
        for name, query in queries.items()
    ]

    def run(lines: str) -> list[Sample]:
        spaces = ["unshare", "--net", "--pid", "--mount-proc", "--fork", "--kill-child"]
        script = "\n".join([SETUP, *functions, lines])
        done = subprocess.run([*spaces, "sh", "-ec", script], capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == 0, done.stderr
        return [Sample(profile_rows=[], rows=part.splitlines()) for part in done.stdout.split("=\n")[:-1]]

    return run


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("lines", "lost"),
    [
        ("look; ip address flush dev eth0", "the network"),
        ("look; ip link set eth0 down", "the network"),
        ("look; ip address flush dev eth0; ip address add 169.254.1.1/16 dev eth0", "the network"),
        ("look; ip route del default", "the default route"),
        ("look; ln -sf /run/none /etc/resolv.conf", "the name resolution"),
        ("look; echo nameserver 127.0.0.53 >/etc/resolv.conf", "the name resolution"),
        ("card eth1 10.0.0.5; look; ip link del eth1", "the address in 10.0.0.0/24"),
        (f"echo address 192.0.2.5/24 >/etc/network/interfaces; look; {NEW_ADDRESS}", "the address 192.0.2.5"),
        (f"look; {NEW_ADDRESS}", ""),
        ("look; ip link del eth0; card ens18 192.0.2.5; route", ""),
        ("look; ip link del docker0", ""),
        ("ip address add 192.0.2.9/24 dev eth0; look; ip address del 192.0.2.9/24 dev eth0", ""),
        ("ip address add 2001:db8::1/64 dev eth0; look; ip -6 address flush dev eth0", ""),
    ],
)
def test_only_a_real_loss_of_the_network_is_a_finding(play: Play, lines: str, lost: str) -> None:
    before, now = play(f"{lines}; look")
    assert before.network.addresses
    assert ", ".join(one.change.item.name for one in difference.lost_states(before, now, ())) == lost


def test_a_connection_has_its_service_and_is_seen_after_its_end(play: Play) -> None:
    owner = ": >/etc/init.d/wiki; echo $! >/run/wiki.pid"
    kept, ended = play(f"{PEER}{CLIENT}; {owner}; look; kill $!; wait $! || true; look")
    assert kept.network.outbound == [Peer("192.0.2.53", 5432, is_open=True, owner="wiki")]
    assert ended.network.outbound == [Peer("192.0.2.53", 5432, is_open=False, owner="")]


def test_a_database_knows_an_idle_client_as_its_neighbour(play: Play) -> None:
    (found,) = play(f"{PEER}busybox ping -c 1 192.0.2.53; busybox httpd -p 3306; : >/etc/resolv.conf; look")
    assert found.network.connections() == [Connection(address="192.0.2.53", port=3306, is_inbound=True, is_open=False)]


def test_other_machines_are_tried_from_inside(play: Play) -> None:
    (found,) = play(f"{PEER}reach 192.0.2.53 5432 192.0.2.53 3306 192.0.2.53 dns 192.0.2.5 dns")
    assert list(found.network.reached.values()) == [True, False, True, False]
