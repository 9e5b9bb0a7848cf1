"""Changelogs in the format of Proxmox's kernels."""

_TRAILER = " -- Lab <lab@example.invalid>  Thu, 01 Jan 2026 00:00:00 +0000"


def changelog(*entries: list[str], series: str = "6.8") -> str:
    """Return the changelog of the versions ``SERIES.12-1`` and so on, from their items; the oldest is given first."""
    texts = []
    for number, items in enumerate(entries, 1):
        body = "".join(f"  * {item}\n\n" for item in items)
        texts.append(f"proxmox-kernel-{series} ({series}.12-{number}) bookworm; urgency=medium\n\n{body}{_TRAILER}\n")
    return "\n".join(reversed(texts))
