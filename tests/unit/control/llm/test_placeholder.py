"""What a model does not see."""

from nanny_ops.control.llm.placeholder import Placeholders, map_texts

SECRET = "Zq7" * 8


def test_names_and_addresses_are_hidden_and_put_back() -> None:
    placeholders = Placeholders(["db1", "Acme Corp", "name", "1"])
    text = "db1 of ACME CORP: /srv/db1_wal, 192.0.2.7:5432, [2001:db8::7], ann@example.com."
    hidden = placeholders.hide(text)
    addresses = "__ADDRESS_2__.2.7:5432, [__ADDRESS_3__::7]"
    assert hidden == f"__NAME_4__ of __NAME_5__: /srv/__NAME_4___wal, {addresses}, __EMAIL_1__."
    assert placeholders.restore(f"{hidden} __NAME_99__") == f"{text} __NAME_99__"


def test_addresses_keep_their_relations() -> None:
    placeholders = Placeholders([])
    hidden = placeholders.hide("address 192.168.1.10 netmask 255.255.255.0 gateway 192.168.2.1 dns 10.0.0.1")
    assert hidden == "address __ADDRESS_1__.1.10 netmask 255.255.255.0 gateway __ADDRESS_1__.2.1 dns __ADDRESS_2__.0.1"
    assert placeholders.restore("ping __ADDRESS_1__.1.1") == "ping 192.168.1.1"


def test_an_ipv6_address_shows_its_subnet_but_no_hardware_address() -> None:
    placeholders, text = (
        Placeholders([]),
        "2001:db8:7:1:be24:11ff:fe12:3456/64 2001:db8:7:2::1 fe80::be24:11ff:fe12:3456",
    )
    hidden = placeholders.hide(text)
    assert hidden == "__ADDRESS_1__:1:__ADDRESS_2__/64 __ADDRESS_1__:2::1 fe80::__ADDRESS_2__"
    assert placeholders.restore(hidden) == text


def test_versions_are_no_addresses() -> None:
    versions = '17.0.8.1+1 11.0.20.1~us1 8.4.2.1-1ubuntu2 version "17.0.9.1" v1.2.3.4 openresty/1.21.4.1'
    assert Placeholders([], {"1.21.4.1"}).hide(versions) == versions
    assert "10.0" not in Placeholders([]).hide("10.0.0.1-10.0.0.9 10.0.0.1-50 dev10.0.0.3 client/10.0.0.4")


def test_off_hides_only_secrets() -> None:
    text = "db1 is off at 192.0.2.7, ann@example.com"
    assert Placeholders.as_configured(["db1"], "Off").hide(f"{text} sk-{SECRET}") == f"{text} {'*' * 27}"


def test_ordinary_output_is_unchanged() -> None:
    text = "12:30:45 db10 postgresql@15-main.service 127.0.0.1:80 0.0.0.0 [::]:22 6.8.12-4 std::bad_alloc"
    assert Placeholders(["db1", ""]).hide(text) == text


def test_keys_and_nested_texts_are_mapped() -> None:
    assert map_texts({"a": [{"b": "c"}, 1, None]}, str.upper) == {"A": [{"B": "C"}, 1, None]}
