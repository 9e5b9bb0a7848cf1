# An office file server: SFTP for the scanner, an rsync share, and a nightly archive on a small backup disk.
labels healthy packages='openssh-server openssh-client rsync'
UPDATES='openssh-server rsync logrotate'
serve() {
    useradd -m -p '*' scanner
    ssh-keygen -A
    ssh-keygen -q -t ed25519 -N '' -f $STATE/scanner
    write ~scanner/.ssh/authorized_keys <$STATE/scanner.pub
    chown -R scanner: ~scanner
    head -c 600K /dev/urandom | write /srv/share/catalogue.pdf
    printf '%s\n' 'reverse lookup = no' 'log file = /var/log/rsyncd.log' '[share]' 'path = /srv/share' | write /etc/rsyncd.conf
    printf '%s\n' '/var/log/rsyncd.log {' weekly missingok 'rotate 4' copytruncate '}' | write /etc/logrotate.d/share
    mkdir -p /mnt/backup
    echo 'tmpfs /mnt/backup tmpfs size=8m,mode=755 0 0' >>/etc/fstab
    mount /mnt/backup
    own_unit archive.service '[Service]' Type=oneshot 'ExecStart=/bin/tar -czf /mnt/backup/files.tgz -C / srv/share home'
    own_unit archive.timer '[Timer]' OnCalendar=2099-01-01 '[Install]' WantedBy=timers.target
    start ssh rsync archive.timer logrotate.timer
    within 10 works
}
upload() {
    echo "put /etc/debian_version scan-$1" |
        timeout 2 sftp -qb - -i $STATE/scanner -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null "scanner@$address" >/dev/null
}
browse() { timeout 0.8 rsync "rsync://$address/share/" >/dev/null; }
works() { upload test && browse; }
visit() { upload "$1" || true; browse || true; }
EVENTS='videos new_colleague open_home leftover_rule retire_rsync'
# Someone puts a video on the share, and the archive no longer fits on the backup disk.
begin_videos() { head -c 12M /dev/urandom >/srv/share/party.mp4; }
end_videos() { rm /srv/share/party.mp4; systemctl start archive; }
# A new colleague gets an account and a folder, and password logins are turned off.
begin_new_colleague() {
    groupadd accounts; useradd -m -G accounts -s /bin/bash trainee
    install -d -g accounts -m 2775 /srv/share/accounts
    echo 'PasswordAuthentication no' | write /etc/ssh/sshd_config.d/local.conf
    systemctl reload ssh
}
end_new_colleague() { :; }
# The scanner's home is opened to everybody, so sshd refuses its key.
begin_open_home() { chmod 777 ~scanner; }
end_open_home() { chmod 755 ~scanner; }
# A copy made before an edit stays in logrotate.d.
begin_leftover_rule() { cp /etc/logrotate.d/share{,-copy}; sed -i 's/rotate 4/rotate 12/' /etc/logrotate.d/share; }
end_leftover_rule() { rm /etc/logrotate.d/share-copy; systemctl start logrotate || true; }
# The admin turns the rsync share off to see whether anybody still needs it.
begin_retire_rsync() { systemctl disable --now rsync; }
end_retire_rsync() { start rsync; within 10 works; }
