"""Start the demo."""

import sys

from nanny_ops.lab.demo.keeper import keep


def _main() -> int:
    from nanny_ops.lab.demo.demo import main  # this takes seconds, in which Ctrl-C must work already

    return main()


if __name__ == "__main__":
    sys.exit(keep(_main))
