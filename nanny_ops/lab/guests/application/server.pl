# The application: it shows its notes, and without them its setup. The smallest Debian has no other language than Perl
# in which to listen. Arguments: its folder, and its port.
use IO::Socket::INET;
my ($folder, $port) = @ARGV;
sub content { open(my $file, "<", "$folder/$_[0]") or return undef; local $/; return <$file> }
die content("fault") if -e "$folder/fault";
$SIG{PIPE} = "IGNORE";
my $server = IO::Socket::INET->new(LocalPort => $port, Listen => 5, ReuseAddr => 1) or die "cannot listen: $!";
while (my $client = $server->accept) {
    my $request = <$client>;
    while (<$client>) { last unless /\S/ }
    my $notes = content("data/notes");
    my $page = "HTTP/1.0 200 OK\r\nContent-Type: text/html\r\n\r\n";
    if (defined $notes) {
        print $client "$page<title>Notes</title><h1>Your notes</h1><p>$notes</p>\n";
    } elsif ($request =~ m{ /setup}) {
        print $client "$page<title>Setup</title><h1>Create the first administrator</h1><form><input type=password></form>\n";
    } else {
        print $client "HTTP/1.0 302 Found\r\nLocation: /setup\r\n\r\n";
    }
}
