# shellcheck shell=sh disable=SC2034
# The architectures that the name of an RPM package may end in. protocol/package_name.py has the same list.

# awk: a name without that ending. The levels of x86-64 have endings of their own, such as AlmaLinux's x86_64_v2.
awk_plain_name='function plain_name(name) { sub(/\.(noarch|i[3-6]86|x86_64(_v[0-9])?|aarch64|armv7hl|ppc64le|s390x)$/, "", name); return name }
'
