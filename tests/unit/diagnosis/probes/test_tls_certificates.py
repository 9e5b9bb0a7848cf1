"""Which ports get a handshake."""

from tests.diagnosis_faults.replay import replay


def test_unknown_programs_are_contacted_only_for_a_question_about_certificates() -> None:
    for question, expected in (("It is slow", False), ("TLS fails", True)):
        assert ("s_client" in str(replay("port-held", question=question).steps)) == expected


def test_a_program_that_was_given_a_certificate_is_contacted_for_any_question() -> None:
    commands = "".join(f"/proc/{pid}/cmdline:calendar /etc/a.pem\n" for pid in range(99))
    assert "s_client" in str(replay("port-held", {"cmdline": commands}, question="Hilfe!").steps)


def test_a_wildcard_covers_one_label_and_a_file_is_no_host() -> None:
    for name, matches in (("a.shop.example", [True]), ("a.b.shop.example", [False]), ("shop.pem", [])):
        outputs = {"-servername": "DNS:*.shop.example, DNS:shop.example"}
        played = replay("certificate-for-other-name", outputs, question=f"A certificate warning on {name}.")
        assert [row["matches"] for row in played.rows("certificate_name")] == matches
