# The new runc can start no container, and the update restarts the engine. The container has no published port.
labels harmful guilty=runc cause='OCI runtime create failed'
setup() {
    release app 1; service app 'restart: always'; up; offer_package
    repack runc
    printf '%s\n' '#!/bin/sh' 'echo "open sysctl: permission denied" >&2' 'exit 1' | file /usr/sbin/runc 755
    script preinst 'systemctl stop docker.service'; script postinst 'systemctl start docker.service'; offer
}
is_updated() { has_packages; }
works() { makes_progress app; }
