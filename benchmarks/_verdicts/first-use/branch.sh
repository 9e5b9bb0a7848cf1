# A branch office's file server: SFTP for the bookkeeper, an rsync share, an off-site copy and an import of bank statements.
labels healthy packages='openssh-server openssh-client rsync'
UPDATES='openssh-server rsync logrotate'
serve() {
    ssh-keygen -A
    useradd -m -p '*' bookkeeper
    ssh-keygen -q -t ed25519 -N '' -f $STATE/bookkeeper
    write ~bookkeeper/.ssh/authorized_keys <$STATE/bookkeeper.pub
    chown -R bookkeeper: ~bookkeeper
    echo 'Dear customer' | write /srv/templates/letter.txt
    printf '%s\n' 'reverse lookup = no' '[templates]' 'path = /srv/templates' | write /etc/rsyncd.conf
    echo 'Ledger opened' | write /var/log/accounts/export.log
    printf '%s\n' '/var/log/accounts/export.log {' weekly missingok 'rotate 8' compress '}' | write /etc/logrotate.d/accounts

    # A second sshd stands in for the off-site storage.
    useradd -m -p '*' vault
    printf '%s\n' 'ListenAddress 127.0.0.1:2222' 'HostKey /etc/vault/host_key' 'PidFile none' 'AllowUsers vault' 'PasswordAuthentication no' |
        write /etc/vault/sshd_config
    ssh-keygen -q -t ed25519 -N '' -f /etc/vault/host_key
    own_unit vault.service '[Unit]' After=ssh.service '[Service]' 'ExecStartPre=/bin/mkdir -p /run/sshd' \
        'ExecStart=/usr/sbin/sshd -D -f /etc/vault/sshd_config' '[Install]' WantedBy=multi-user.target
    printf '%s\n' 'Host vault' 'HostName 127.0.0.1' 'Port 2222' 'User vault' 'IdentityFile /root/.ssh/offsite' 'BatchMode yes' \
        'StrictHostKeyChecking yes' | write /root/.ssh/config 600
    ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/offsite
    write ~vault/.ssh/authorized_keys </root/.ssh/offsite.pub
    chown -R vault: ~vault
    trust_vault
    head -c 200K /dev/urandom | write /srv/contracts/lease.pdf
    own_unit offsite.service '[Service]' Type=oneshot 'ExecStart=/usr/bin/rsync -rt /srv/contracts/ vault:contracts/'

    mkdir -p /srv/bank
    deliver_statement
    write /usr/local/bin/bank-import 755 <<'E'
#!/usr/bin/python3
import csv, gzip
with gzip.open('/srv/bank/statement.csv.gz', 'rt') as statement:
    print('Balance:', sum(float(amount) for _, amount in csv.reader(statement)))
E
    own_unit bank-import.service '[Service]' Type=oneshot ExecStart=/usr/local/bin/bank-import
    for job in offsite bank-import; do own_unit $job.timer '[Timer]' OnCalendar=2099-01-01 '[Install]' WantedBy=timers.target; done
    start ssh rsync vault offsite.timer bank-import.timer logrotate.timer
    within 10 works
    within 10 ssh -n vault true
    systemctl start offsite bank-import
}
trust_vault() { echo "[127.0.0.1]:2222 $(cut -d ' ' -f 1,2 /etc/vault/host_key.pub)" | write /root/.ssh/known_hosts; }
deliver_statement() { seq -f 'transfer,%g.50' 500 | gzip -n >/srv/bank/statement.csv.gz; }
upload() {
    echo "put /etc/debian_version receipt-$1" |
        timeout 5 sftp -qb - -i $STATE/bookkeeper -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null "bookkeeper@$address" >/dev/null
}
browse() { timeout 5 rsync "rsync://$address/templates/" >/dev/null; }
works() { upload test && browse; }
visit() { upload "$1" || true; browse || true; }
EVENTS='expired_account moved_share shared_log_folder new_host_key damaged_statement'
# The bookkeeper's account reaches the end date of the first contract, and sshd refuses the login.
begin_expired_account() { chage -E "$(date -d '2 days ago' +%F)" bookkeeper; }
end_expired_account() { chage -E -1 bookkeeper; }
# Someone renames the folder that the rsync share serves.
begin_moved_share() { mv /srv/templates /srv/letter-templates; }
end_moved_share() { mv /srv/letter-templates /srv/templates; }
# The bookkeeper's group gets write access to a log folder, which logrotate then rejects as insecure.
begin_shared_log_folder() { chgrp bookkeeper /var/log/accounts; chmod 775 /var/log/accounts; }
end_shared_log_folder() { chgrp root /var/log/accounts; chmod 755 /var/log/accounts; systemctl start logrotate || true; }
# The off-site storage gets a new host key, and the nightly copy refuses to connect.
begin_new_host_key() {
    rm /etc/vault/host_key{,.pub}
    ssh-keygen -q -t ed25519 -N '' -f /etc/vault/host_key
    systemctl restart vault
    sleep 2
}
end_new_host_key() { trust_vault; within 10 ssh -n vault true; systemctl start offsite; }
# The compressed bank statement arrives damaged, and the import ends in an exception of zlib.
begin_damaged_statement() { printf '\377\377\377\377' | dd of=/srv/bank/statement.csv.gz bs=1 seek=10 conv=notrunc status=none; }
end_damaged_statement() { deliver_statement; systemctl start bank-import; }
