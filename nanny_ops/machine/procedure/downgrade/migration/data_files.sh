# shellcheck shell=sh disable=SC2016
# List the files in the data folders of services; data_files.py explains the rows. It reads 100 bytes of each file.
# It is written in Perl, which dpkg needs, since a shell would start several programs for each file.
# Argument: the root directory; empty except in tests.
exec perl -e '
my ($root, $left) = ($ARGV[0], 1500);
my $system = qr{^/var/lib/(apt.*|dpkg|ucf|systemd|dbus|pam|sudo|misc|dhcp.*|logrotate|man-db|python|php|vim|cloud|polkit-1|private|docker|containerd|containers|lxc.*|snapd|nanny.*|.*-common|[ai]spell|shells.*|command-not-found|update-.*|ubuntu-.*|unattended-upgrades|PackageKit|[mp]locate|ghostscript|xml-core|sgml-base|initramfs-tools|dkms|grub|urandom)$};
my $routine = qr{(^|[._-])(pid|lock|lck|sock|te?mp|logs?|caches?|sessions?|seed|shm|wal|journal|stats?|opts|init|swp)([._-]|\d|$)|^(ibtmp|ib_buffer_pool|ib_logfile|node_modules|__pycache__|\.)}i;
sub names { opendir(my $dir, $_[0]) or return; my @all; while (@all < 5000 and defined(my $name = readdir $dir)) { push @all, $name } grep { !/^\.\.?$|[\x00-\x1f]/ } sort @all }
sub start_of_file { open(my $file, "<", $_[0]) or return ""; sysread($file, my $bytes, $_[1]); $bytes // "" }
sub ticks { (split / /, start_of_file("/proc/$_[0]/stat", 1000) =~ s/.*\) //sr)[19] }
sub digest { my $sum = 0; $sum = ($sum * 257 + $_ + 1) % 8388593 for unpack "C*", $_[0]; $sum }

my (%users, %since, %owned);
for my $base (qw(/var/lib /var/lib/private /var/opt /var/www /srv /opt)) {
    $users{"$base/$_"} = {} for grep { -d "$root$base/$_" and "$base/$_" !~ $system } names("$root$base");
}
my @named = keys %users;
# The clock of a container may count from another boot, so the start of a process is compared with that of this one.
my ($now, $own) = (time, ticks("self"));
for my $pid (grep { /^\d+$/ and $_ != $$ } names("/proc")) {
    my ($program, $ticks) = (start_of_file("/proc/$pid/comm", 16) =~ s/[^\w.+-]//gr, ticks($pid));
    next unless $program and $ticks;
    my @written = map { readlink } grep { ((lstat)[2] // 0) & 0200 and -f } map { "/proc/$pid/fd/$_" } grep { $_ < 100 } names("/proc/$pid/fd");
    my %used = map { $_ => 1 } grep { my $name = s{.*/}{}r; length $name > 2 and index($program, $name) == 0 } @named;
    for my $path (@written, readlink("/proc/$pid/cwd"), split /[\0=]/, start_of_file("/proc/$pid/cmdline", 2000)) {
        my ($folder) = ($path // "") =~ m{^\Q$root\E(/(?:var/lib/private|var/lib|var/opt|var/www|srv|opt)/[^/]+)};
        $used{$folder} = 1 if $folder and $users{$folder};
    }
    for (map { m{^\Q$root\E(/.+)/([^/]+)$} && (my $folder = $1) && $2 !~ $routine ? $folder : () } grep { defined and !/[\x00-\x1f]/ } @written) {
        $used{$_} = 1 unless m{^/(dev|proc|sys|run|tmp|etc|usr|srv|opt|var/(lib|log|tmp|cache|spool|opt|www|run))(/|$)};
    }
    for (keys %used) {
        my $start = int($now - ($own - $ticks) / 100);
        $users{$_}{$program} = 1;
        $since{$_} = $start if $start < ($since{$_} // $now + 1);
    }
}
for my $list (grep { /\.list$/ } do { opendir(my $dir, "$root/var/lib/dpkg/info"); readdir $dir }) {
    open(my $file, "<", "$root/var/lib/dpkg/info/$list") or next;
    while (<$file>) { chomp; $owned{$_} = 1 if m{^/(var|srv|opt)/} }
}

for my $folder (sort { !$since{$a} <=> !$since{$b} or $a cmp $b } keys %users) {
    my ($room, $visits, @queue) = (60, 60, $folder);
    print join("\t", "folder", $folder, join(" ", sort keys %{$users{$folder}})), "\n";
    while (@queue and $room > 0 and $left > 0 and $visits-- > 0) {
        my $directory = shift @queue;
        my $changed = (stat "$root$directory")[9] // 0;
        for my $path (map { "$directory/$_" } grep { $_ !~ $routine } names("$root$directory")) {
            my ($inode, $size, $time) = (lstat "$root$path")[1, 7, 9];
            next unless $inode;
            push @queue, $path if -d _;
            next if !-f _ or $owned{$path} or length $path > 250;
            last if --$room < 0 or --$left < 0;
            my $bytes = start_of_file("$root$path", 100);
            my ($line) = $bytes =~ /^([^\n]{0,64})/;
            my $flags = ($time >= ($since{$folder} // $now - 86400) ? "a" : "") . ($time > $changed ? "p" : "") . ($line =~ /[^\t\r -~]/ ? "" : "t");
            my $schema = $bytes =~ /^SQLite format 3\0.{24}(.{4}).{16}(.{4})/s ? unpack("H*", "$1$2") : "";
            print join("\t", "file", $path, $inode, $size, $flags, digest(substr $bytes, 0, 8), digest($line), $schema), "\n";
        }
    }
    print "cut\n" if @queue or $room < 0 or $left < 0;
}
print "end\n";
' "${1:-}"
