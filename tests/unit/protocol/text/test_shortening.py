"""A shortened text never has a part of a command."""

from nanny_ops.protocol.text.shortening import shortened


def test_a_command_is_whole_or_left_out_at_every_limit() -> None:
    command = "'zfs destroy tank/disk@hourly'"
    text = f"The guest's disk has newer snapshots ({command}), so remove them."
    for limit in range(1, len(text)):
        short = shortened(text, limit)
        assert len(short) <= limit
        assert command in short or "('" not in short
    assert shortened(text, 17) == "The guest's disk…"
    assert shortened(text, len(text)) == text
