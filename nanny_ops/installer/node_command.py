"""The commands ``nanny-ops`` and ``nanny-ops-admin`` on the node, which run the programs in the container.

E-mails and snapshot notes name commands, and the admin types them on the node.
"""

from nanny_ops.installer.container import NOTE
from nanny_ops.installer.control_plane import ADMIN, PROGRAM
from nanny_ops.installer.host import SYSTEM_PATH, Host

#: Each command on the node, with its program in the container.
COMMANDS = {"/usr/local/bin/nanny-ops": PROGRAM, ADMIN: ADMIN}
NODES = "/etc/pve/nodes"
#: Distinguishes our script from a command line that the admin has installed. Installed scripts contain it.
_MARK = "# Runs the program of this name in the control plane's container."
#: The container may have been taken over, so it gets only the variables of the terminal and of nanny-ops.
_SCRIPT = r"""#!/bin/bash
{mark} './run install' writes this file anew.
vmid={vmid}
say() {{ echo "${{0##*/}}: $*" >&2; }}
fail() {{ say "$@"; exit 1; }}
[[ -d {nodes} ]] || fail "{nodes} is missing, so container $vmid cannot be found. Check the service pve-cluster."
[[ -O {nodes} ]] || fail "Only root can run this command, because it enters container $vmid."
# The notes show that the VMID has not been given to another guest.
if ! config=$(grep -lsF '{note}' {nodes}/*/lxc/$vmid.conf); then
    fail "Container $vmid is gone, or is not the control plane. If you have restored it under another VMID," \
        "run './run install' on its node. If you have uninstalled nanny-ops, delete $0."
fi
node=${{config%/lxc/*}} && node=${{node##*/}}
if [[ $node != "${{HOSTNAME%%.*}}" ]]; then
    fail "The control plane's container has moved. On $node, run: pct exec $vmid -- ${{0##*/}} ${{*@Q}}"
fi
for name in $(compgen -e); do
    [[ $name =~ ^(NANNY_.*|_NANNY_OPS_COMPLETE|COMP_.*|TERM|COLORTERM|NO_COLOR|COLUMNS|TZ)$ ]] || export -n "$name"
done
export PATH=$PATH:{path} HOME=/root LANG=C.UTF-8
# An export is written to a new folder in the container, and is then moved to the file that the admin has named.
words=("$@") file=''
for ((at = 1; at < $#; at++)); do
    [[ ${{words[at]}} == --output=* || ${{words[at - 1]}} == --output ]] || continue
    [[ ${{words[at],,}} =~ \.(csv|html|json)$ ]] || continue
    file=${{words[at]#--output=}}
    words[at]=${{words[at]%"$file"}}${{file##*/}}
done
if [[ $file ]]; then
    [[ -d $(dirname -- "$file") && ! -d $file ]] || fail "Cannot write $file. Name a file in an existing folder."
    folder=$(pct exec $vmid -- mktemp -d </dev/null) || fail "Check 'pct status $vmid', and the container's free space."
fi
pct exec $vmid -- env ${{file:+-C "$folder"}} PATH={path} {program} "${{words[@]}}"
code=$?
if [[ $file ]]; then
    fetch='cat -- "$0/$1" 2>/dev/null; code=$?; rm -r -- "$0"; exit $code'
    partial=$(mktemp -- "$file.XXXXXX")
    if ! pct exec $vmid -- sh -c "$fetch" "$folder" "${{file##*/}}" </dev/null >"${{partial:-/dev/full}}" ||
        ! mv -- "$partial" "$file"; then
        rm -f -- "$partial"
        ((code)) || fail "$file could not be copied from container $vmid to this node."
    fi
fi
case $code in
129 | 137 | 143)
    say "The command was interrupted, probably by a reboot of container $vmid. Tasks and runs that have begun" \
        "continue. When the container is up again, 'nanny-ops status' shows them."
    ;;
255) [[ $(pct status $vmid) == *running* ]] || say "To start the control plane, run 'pct start $vmid'." ;;
*)
    for word; do
        [[ ! $file && (-f $word || -f ${{word#-*=}} || $word =~ ^--out(=|$)|\.zip$) ]] || continue
        say "Files are read and written in container $vmid, not on this node." \
            "Copy them with 'pct push $vmid FILE /root/FILE' or 'pct pull $vmid /root/FILE FILE'."
        break
    done
    ;;
esac
exit $code
"""


def script(vmid: int, program: str) -> str:
    """Return the script that runs a program in the container."""
    return _SCRIPT.format(mark=_MARK, vmid=vmid, nodes=NODES, note=NOTE, path=SYSTEM_PATH, program=program)


def set_up(node: Host, vmid: int) -> bool:
    """Write the commands, unless the node has other programs of these names; return whether it did.

    Raises MachineError.
    """
    if any(text and _MARK not in text for text in map(node.read, COMMANDS)):
        return False
    for path, program in COMMANDS.items():
        node.write_program(path, script(vmid, program))
    return True
