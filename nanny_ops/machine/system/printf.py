"""Words in ASCII, for a shell behind a guest agent, to which Proxmox VE passes nothing else intact."""


def escaped(word: str) -> str:
    """Escape a word for ``printf %b``."""
    data = word.replace("\\", "\\\\").encode("utf-8", "surrogateescape")
    return "".join(f"\\0{byte:03o}" if byte > 126 else chr(byte) for byte in data)
