# shellcheck shell=bash
# Debian's cron with each way of handling a job's output; record_cron.py runs each function in a Debian machine.
job() { # name, its script, the rest of its line
    printf '#!/bin/sh\n%s\n' "$2" >"/usr/local/bin/$1"; chmod +x "/usr/local/bin/$1"
    echo "@reboot root /usr/local/bin/$1$3" >>/etc/cron.d/own
}
set_up() {
    fault='[ ! -e /opt/fault ] || sort --by-name /etc/passwd'
    job export "$fault" ' --password=hunter2'
    job report "echo 'Report for anna@example.test'; $fault"
    job chatty 'date; echo "0 errors"'
    job grumpy 'ls /mnt/old; true'
    job quiet true
    job hidden "$fault" ' >/dev/null 2>&1'
    job half "$fault" ' >/dev/null'
    printf 'MAILTO=""\n@reboot root /bin/true\n' >/etc/cron.d/unmailed
    echo '@reboot cd /srv && test ! -e /opt/fault || cat missing.csv' | crontab -
    # The file of a package.
    echo '@reboot root /usr/bin/id >/dev/null 2>&1' >>/etc/cron.d/e2scrub_all
    systemctl start rsyslog postfix
}
mailbox() { printf 'Subject: Private\n\nerror hunter2\n' | sendmail root; }
forwarded() { echo 'root: anna@elsewhere.test' >>/etc/aliases; newaliases; postconf defer_transports=smtp; postfix reload; }
no_mta() { systemctl stop postfix; rm /usr/sbin/sendmail; }
exit_status() { echo 'EXTRA_OPTS="-L 5"' >>/etc/default/cron; }

runs() {
    for _ in 1 2; do rm -f /run/crond.reboot; systemctl reset-failed; systemctl restart cron; sleep 4; done
}
sound() { rm -f /opt/fault; runs; }
broken() { touch /opt/fault; runs; }
# Copy what the reader asks for, and begin new logs.
keep() {
    mkdir -p "/copy/$1/run/systemd/system"; cd "/copy/$1" || exit; cat >phases.json
    process=/proc/$(systemctl show --value -p MainPID cron)
    mkdir -p ".$process"; cp "$process"/{cgroup,comm,cmdline} ".$process"
    journalctl --sync; journalctl --rotate
    cp -a --parents /var/log/journal/*/system@* /var/log/syslog /var/mail /var/spool/cron /etc/{crontab,cron.d,aliases} \
        /etc/postfix/main.cf /var/lib/dpkg/info/{cron*,e2fsprogs}.conffiles .
    [ ! -e /usr/sbin/sendmail ] || install -D /dev/null usr/sbin/sendmail
    rm -f /var/log/journal/*/*@* /var/mail/*; : >/var/log/syslog
    tar -C /copy -cf /logs.tar .
}
