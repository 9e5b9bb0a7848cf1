"""Run a BCC program and print its maps as bpftrace does.

This is a script for the system's Python, which has the distribution's ``bcc`` and cannot import nanny_ops.
"""

import ctypes
import ipaddress
import json
import os
import re
import signal
import struct
import sys
from pathlib import Path
from typing import Any

_STRUCT, _UNION = 4, 5
#: The kernel headers that BCC includes besides linux/kconfig.h; nothing in them is used.
_HEADERS = (
    "asm/page.h",
    "linux/bpf_common.h",
    "linux/log2.h",
    "linux/types.h",
    "linux/version.h",
    "uapi/linux/bpf.h",
    "uapi/linux/if_packet.h",
)


class KernelTypes:
    """The layout of the running kernel's structures, from its BTF."""

    def __init__(self) -> None:
        self.libbpf = ctypes.CDLL("libbpf.so.1")
        self.libbpf.btf__load_vmlinux_btf.restype = self.libbpf.btf__type_by_id.restype = ctypes.c_void_p
        self.libbpf.btf__name_by_offset.restype = ctypes.c_char_p
        self.btf = ctypes.c_void_p(self.libbpf.btf__load_vmlinux_btf())
        if self.btf.value is None:
            sys.exit("ERROR: libbpf cannot read the BTF of this kernel")

    def offset(self, structure: str, path: str) -> int:
        """Return the offset in bytes of a member such as ``ns.inum``; ``a|b`` is whichever of both exists."""
        type_id, total = self.libbpf.btf__find_by_name_kind(self.btf, structure.encode(), _STRUCT), 0
        for names in path.split("."):
            members = self._members(type_id) if type_id > 0 else {}
            offsets = [members[name] for name in names.split("|") if name in members]
            if not offsets:
                sys.exit(f"ERROR: this kernel has no {path} in struct {structure}")
            type_id, offset = offsets[0]
            total += offset
        return total

    def _members(self, type_id: int, base: int = 0) -> dict[str, tuple[int, int]]:
        """Return the type and offset of each member, including those of anonymous structures and unions."""
        address = self.libbpf.btf__type_by_id(self.btf, self.libbpf.btf__resolve_type(self.btf, type_id))
        _, info, _ = struct.unpack("3I", ctypes.string_at(address, 12))
        members: dict[str, tuple[int, int]] = {}
        if info >> 24 & 0x1F not in (_STRUCT, _UNION):
            return members
        for name, member_type, bits in struct.iter_unpack("3I", ctypes.string_at(address + 12, 12 * (info & 0xFFFF))):
            offset = base + (bits & 0xFFFFFF) // 8
            if name:
                members[self.libbpf.btf__name_by_offset(self.btf, name).decode()] = (member_type, offset)
            else:
                members |= self._members(member_type, offset)
        return members


def format_key(key: bytes, columns: list[str]) -> str:
    """Return a ``struct key`` of prelude.c as comma-separated columns."""
    *numbers, address, first_name, second_name = struct.unpack("2Q16s16s16s", key)
    names, parts = [first_name, second_name], []
    for column in columns:
        if column in ("peer", "server"):
            parts.append(str(ipaddress.IPv6Address(address)))
        elif column in ("parent", "program"):
            parts.append(names.pop(0).partition(b"\0")[0].decode(errors="backslashreplace"))
        else:
            parts.append(str(numbers.pop(0)))
    return ",".join(parts)


def _load(job: dict[str, Any], folder: Path) -> Any:
    from bcc import BPF

    for name, text in {**dict.fromkeys(_HEADERS, ""), "linux/kconfig.h": job["header"]}.items():
        path = folder / "include" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    os.putenv("BCC_KERNEL_SOURCE", str(folder))
    types = KernelTypes()
    source = re.sub(r"OFFSET\((\w+), ([\w.|]+)\)", lambda match: str(types.offset(*match.groups())), job["source"])
    return BPF(text=source, cflags=["-w", *(f"-D{name}={value}" for name, value in job["defines"].items())])


def _emit(kind: str, data: object) -> None:
    sys.stdout.write(json.dumps({"type": kind, "data": data}) + "\n")
    sys.stdout.flush()


def main(path: Path) -> None:
    """Run the job in a file until its duration is over or SIGTERM arrives."""
    job = json.loads(path.read_text())
    program = _load(job, path.parent)
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    _emit("printf", job["ready"])
    signal.sigtimedwait([signal.SIGTERM], job["duration"])
    for tracepoint in list(program.raw_tracepoint_fds):
        program.detach_raw_tracepoint(tracepoint)
    table = program.get_table(b"rows", keytype=ctypes.c_ubyte * 64)
    rows = {format_key(bytes(key), job["keys"]): cpus for key, cpus in table.items()}
    for name in ("count", "timed", "total_ns", "max_ns"):
        values = {key: [getattr(cpu, name) for cpu in cpus] for key, cpus in rows.items()}
        _emit("map", {f"@{name}": {key: max(cpus) if name == "max_ns" else sum(cpus) for key, cpus in values.items()}})


if __name__ == "__main__":
    main(Path(sys.argv[1]))
