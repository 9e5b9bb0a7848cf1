"""The answer to a question that may have reached a script, which must neither hang nor lose a line to it."""

import fcntl
import select
import sys
import termios

LONGEST_ANSWER = len("yes\n")
#: The place of the local modes among a terminal's attributes.
LOCAL_MODES = 3


def has_commands() -> bool:
    """Return whether more than an answer waits in the terminal, as when a script is fed to an interactive shell."""
    return sys.stdin.isatty() and _waiting_bytes() > LONGEST_ANSWER


def read_answer(seconds: int) -> str | None:
    """Return a line; an empty one if it was not finished in time, and None if nothing was typed."""
    if not sys.stdin.isatty():
        return sys.stdin.readline()
    for _ in range(seconds):  # not one deadline, which would pass while the command is suspended
        if select.select([sys.stdin], [], [], 1)[0]:
            return sys.stdin.readline()
    print(file=sys.stderr)
    return "" if _discard_begun_line() else None


def _discard_begun_line() -> bool:
    """Return whether there was one; a terminal in its usual mode counts only whole lines."""
    usual, by_key = termios.tcgetattr(sys.stdin), termios.tcgetattr(sys.stdin)
    by_key[LOCAL_MODES] &= ~termios.ICANON
    try:
        termios.tcsetattr(sys.stdin, termios.TCSANOW, by_key)
        return _waiting_bytes() > 0
    finally:
        termios.tcsetattr(sys.stdin, termios.TCSAFLUSH, usual)


def _waiting_bytes() -> int:
    return int.from_bytes(fcntl.ioctl(sys.stdin, termios.FIONREAD, bytes(4)), sys.byteorder)
