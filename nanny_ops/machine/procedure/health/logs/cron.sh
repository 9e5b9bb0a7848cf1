# shellcheck shell=sh disable=SC2154
# Print what cron.awk needs beside cron's log: the jobs, where their output goes, and the end of the local mailboxes.
MAILBOX_BYTES=500000

is_packaged() { grep -qsxF -e "$1" "$root"/var/lib/dpkg/info/*.conffiles || rpm -qf "$1" >/dev/null; }
cron_settings() {
    grep -slxE 'crond?' "$root"/proc/[0-9]*/comm | while read -r file; do
        # A node also sees the processes of its containers.
        [ "$(readlink "${file%/*}/ns/pid")" != "$(readlink "$root/proc/self/ns/pid")" ] || echo "daemon $(tr '\0' ' ' <"${file%/*}/cmdline")"
    done
    stat -c 'configured %Y' "$root/etc/default/cron" "$root"/etc/systemd/system/cron.service.d/*
    [ ! -e "$root/usr/sbin/sendmail" ] || echo sendmail
    sed 's/^/postfix /' "$root/etc/postfix/main.cf"; echo
    sed 's/^/alias /; 500q' "$root/etc/aliases"; echo
    for home in "$root/root" "$root"/home/*; do [ ! -s "$home/.forward" ] || echo "forward ${home##*/}"; done
    find "$root/var/spool/postfix/maildrop" -type f -mmin +5 | sed 's/.*/stuck/; q'
}
read_crontabs() {
    say cron_settings
    cron_settings
    for file in "$root/etc/crontab" "$root"/etc/cron.d/* "$root"/var/spool/cron/crontabs/* "$root"/var/spool/cron/*; do
        [ -f "$file" ] || continue
        case ${file#"$root"} in
            /etc/cron.d/*[.~]*) continue ;;
            /etc/cron.d/*) if is_packaged "${file#"$root"}"; then say crontab - stock; else say crontab - own; fi ;;
            /etc/*) say crontab - own ;;
            *) say crontab "${file##*/}" own ;;
        esac
        head -c 20000 "$file"
    done
}
read_mailboxes() {
    find "$root/var/mail/" -maxdepth 1 -type f -size +0 | head -n 100 | while read -r file; do
        tail -c $MAILBOX_BYTES "$file" | grep -q '^X-Cron-Env: ' && echo "$file"
    done | head -n 5 | while read -r file; do
        say mailbox
        tail -c $MAILBOX_BYTES "$file" || say unread failed "${file#"$root"}"
    done
}
