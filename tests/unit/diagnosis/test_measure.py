"""How values appear in answers."""

from dataclasses import make_dataclass

from nanny_ops.diagnosis import measure


def test_values_have_units() -> None:
    values = [
        (1536, "bytes"),
        (0.974, "share"),
        (0.02, "seconds"),
        (5400, "seconds"),
        (0.25, "number"),
        (None, "bytes"),
    ]
    assert [measure.format_value(*value) for value in values] == [
        "1.5 KiB",
        "97%",
        "20 ms",
        "1.5 h",
        "0.25",
        "(unknown)",
    ]


def test_text_from_a_machine_is_one_short_line_without_secrets() -> None:
    assert measure.printable("a\x1b[2J\nb\u202e") == "a?[2J b?"
    assert "hunter22" not in measure.printable("failed: password=hunter22")
    assert len(measure.printable("x" * 9999)) == measure.MAX_TEXT


def test_a_noun_and_its_verb_agree_with_a_count() -> None:
    probe = measure.Probe("p", "p", make_dataclass("Counted", [("count", int)]), lambda _: iter(()))
    template = "{count} other processes wait, {count} copies, {count} of the connections, {count} file descriptors were"
    assert probe.render(template, {"count": 2}) == template.format(count=2)
    one = "1 other process waits, 1 copy, 1 of the connections, 1 file descriptor was"
    assert probe.render(template, {"count": 1}) == one
