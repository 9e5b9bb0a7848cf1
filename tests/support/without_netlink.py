"""Run a program that cannot open netlink sockets: ``python without_netlink.py PROGRAM [ARGUMENT...]``.

Chromium aborts its requests, also those to loopback, whenever it learns that an address of this host has changed, and
has no option against it. Other tests add and remove bridges at any time.
"""

import ctypes
import errno
import os
import socket
import sys

#: From seccomp.h.
ALLOW, FAIL_WITH, EQUALS = 0x7FFF0000, 0x00050000, 4


class Comparison(ctypes.Structure):
    """``struct scmp_arg_cmp``."""

    _fields_ = (("index", ctypes.c_uint), ("operator", ctypes.c_int), ("a", ctypes.c_uint64), ("b", ctypes.c_uint64))


def refuse_netlink() -> None:
    seccomp = ctypes.CDLL("libseccomp.so.2")
    seccomp.seccomp_init.restype = ctypes.c_void_p
    rules = ctypes.c_void_p(seccomp.seccomp_init(ALLOW))
    call, family = seccomp.seccomp_syscall_resolve_name(b"socket"), Comparison(0, EQUALS, socket.AF_NETLINK, 0)
    failed = seccomp.seccomp_rule_add_array(rules, FAIL_WITH | errno.EAFNOSUPPORT, call, 1, ctypes.byref(family))
    if code := -(failed or seccomp.seccomp_load(rules)):
        raise OSError(code, os.strerror(code))


if __name__ == "__main__":
    refuse_netlink()
    os.execv(sys.argv[1], sys.argv[1:])
