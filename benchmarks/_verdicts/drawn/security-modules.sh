# USN-6727-2: NSS cannot load its security modules. Here they lie in a folder that it does not search, and Debian's quorum server, which uses NSS, cannot start.
# The update does not restart it, so it serves until its next start; a guest works only if it could start again. The nodes are stand-ins that only greet it.
labels harmful guilty=libnss3 packages='corosync-qnetd libnss3'
UPDATE='libnss3 libnss3-tools'
serve() { start corosync-qnetd; }
harm() {
    local folder
    folder=$(dirname "$tree"/usr/lib/*/libnss3.so)
    mkdir "$folder/nss"
    mv "$folder"/lib{freebl3,freeblpriv3,nssckbi,nssdbm3,softokn3}.* "$folder/nss"
}
works() { certutil -L -d /etc/corosync/qnetd/nssdb -n 'QNetd Cert' >/dev/null && visit; }
visit() {
    python3 - "$address" <<'END'
import socket, struct, sys
with socket.create_connection((sys.argv[1], 5403), 10) as link:
    link.sendall(struct.pack("!HIHH4s", 0, 8, 1, 4, b"home"))  # "preinit", with the cluster's name
    assert link.recv(512).startswith(b"\0\1")
END
}
