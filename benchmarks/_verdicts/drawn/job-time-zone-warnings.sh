# DLA-2452-2: Perl programs that use a time zone print a warning. Here the catalogue names another version of the database than the zones do.
# The daily report is a stand-in. It still succeeds and is right; the warning is all the harm.
labels harmful guilty=libdatetime-timezone-perl packages='libdatetime-perl libdatetime-timezone-perl'
UPDATE=libdatetime-timezone-perl
serve() {
    write /opt/report/run 755 <<'END'
#!/usr/bin/perl
use strict;
use warnings;
use DateTime;
open my $report, '>>', $ARGV[0] or die "$ARGV[0]: $!";
print $report DateTime->now(time_zone => 'Europe/Berlin')->rfc3339, ' ', `du -s /home`;
close $report or die "$ARGV[0]: $!";
print "Report written\n";
END
    own_unit report.service '[Service]' Type=oneshot StateDirectory=report 'ExecStart=/opt/report/run /var/lib/report/usage'
    own_unit report.timer '[Timer]' "OnCalendar=$(date -d '9 hours' +%R)" '[Install]' WantedBy=timers.target
    start report.timer
}
harm() { sed -i "s/^sub OlsonVersion .*/sub OlsonVersion { '2023d' }/" "$tree/usr/share/perl5/DateTime/TimeZone/Catalog.pm"; }
works() { [ "$(/opt/report/run /dev/null 2>&1)" = 'Report written' ]; }
# The journal goes back with a snapshot, so the first two days are asked for in any case.
has_data() {
    local rows
    rows=$(wc -l </var/lib/report/usage) && [ "$rows" -ge 2 ] && [ "$rows" -ge "$(journalctl --unit report | grep -c 'Report written')" ]
}
