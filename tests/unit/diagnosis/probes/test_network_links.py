"""Gateways and bridges that only seem broken."""

from tests.diagnosis_faults.replay import MACHINE, replay


def test_a_gateway_that_ignores_pings_is_no_fault() -> None:
    outputs = {"^ping": {"exit_code": 1, "output": "2 packets transmitted"}, "net/arp": "192.0.2.1  0x1  0x2  eth0"}
    played = replay(MACHINE, outputs)
    assert (played.causes, played.rows("gateway")[0]["resolved"]) == ([], True)


def test_vlans_and_empty_bridges_are_not_missing() -> None:
    text = "auto a b\niface a inet static\n bridge-ports none\niface b inet manual\n bridge-ports eth0.7\n"
    text += "iface c inet dhcp"
    rows = replay(MACHINE, {"network/interfaces": text}).rows("interface")
    assert [(row["name"], row["exists"]) for row in rows] == [("eth0", True)]


def test_a_missing_route_is_a_cause_for_any_question_if_one_is_configured() -> None:
    for text, causes in (("gateway 192.0.2.1", ["no-default-route"]), ("", [])):
        assert replay("no-default-route", {"network/interfaces": text}, question="Hilfe!").causes == causes


def test_a_port_may_be_named_by_its_altname() -> None:
    link = (
        "3: eth0: <BROADCAST,UP> mtu 1500\\    link/ether 02:e2:66:03:8e:bd\\    altname enp3s0\\    altname enx02e2\n"
    )
    played = replay("interface-missing", {"^ip -o link": link}, question="Is all well?")
    assert played.causes == []
    assert "network interfaces: enp3s0 up" in played.diagnosis.healthy
    assert replay("interface-missing", {"^ip -o link": {"status": "refused"}}, question="Is all well?").causes == []
