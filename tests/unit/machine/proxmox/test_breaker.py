"""A node that does not answer is left alone, longer each time, and forgiven at once."""

from nanny_ops.machine.proxmox.breaker import FAILURES, FIRST_PAUSE, MAX_PAUSE, Breaker


def test_a_few_failures_open_it_and_one_answer_closes_it() -> None:
    breaker = Breaker()
    for _ in range(FAILURES - 1):
        breaker.record_failure("n", 0.0)
    assert breaker.allows("n", 0.0)
    breaker.record_failure("n", 0.0)
    assert not breaker.allows("n", FIRST_PAUSE - 1)
    assert breaker.allows("other", 0.0)
    assert breaker.allows("n", FIRST_PAUSE)
    breaker.record_success("n")
    breaker.record_failure("n", FIRST_PAUSE)
    assert breaker.allows("n", FIRST_PAUSE)


def test_pauses_double_up_to_a_bound() -> None:
    breaker, now, pauses = Breaker(), 0.0, []
    for _ in range(12):
        while breaker.allows("n", now):
            breaker.record_failure("n", now)
        began = now
        while not breaker.allows("n", now):
            now += FIRST_PAUSE / 2
        pauses.append(now - began)
    assert pauses[:3] == [FIRST_PAUSE, 2 * FIRST_PAUSE, 4 * FIRST_PAUSE]
    assert max(pauses) == MAX_PAUSE


def test_failures_while_it_is_open_do_not_lengthen_the_pause() -> None:
    breaker = Breaker()
    for _ in range(20):
        breaker.record_failure("n", 0.0)
    assert breaker.allows("n", FIRST_PAUSE)
