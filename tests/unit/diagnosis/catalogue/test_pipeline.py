"""What an accepted line means to a shell, and which hosts it contacts."""

from nanny_ops.diagnosis.catalogue import parse
from nanny_ops.machine.run import run
from tests.support.processes import TIME_LIMIT
from tests.support.steps import NODE


def test_bash_reads_the_canonical_line_as_the_same_words() -> None:
    pipeline = parse(r"""ls '/none/$(echo a); b'* /none/\`c\`? "/none/d'e" '/none/{f,g}'*""", NODE)
    printed = run(["bash", "-c", f"printf '%s\\n' {pipeline.to_shell()}"], timeout=TIME_LIMIT).stdout
    assert printed.decode().splitlines() == pipeline.stages[0].argv


def test_peers_are_found_in_operands_and_options() -> None:
    pipeline = parse("dig @A name; curl https://b:1/; pg_isready -hc; openssl s_client -connect=[::2]:1", NODE)
    assert (pipeline.peers, pipeline.lookups) == (("a", "c", "b", "::2"), ("name",))
