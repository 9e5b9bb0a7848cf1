# Create, roll back to or delete a snapshot of a container's volumes, without its bind mounts.
#
#   perl snapshot_task.pl create|rollback|delete|force-delete|recover VMID NAME [DESCRIPTION]
#
# It starts an ordinary task of Proxmox VE and prints its UPID. Only this process sees the subclass below.
use strict;
use warnings;

use POSIX ();
use PVE::GuestHelpers;
use PVE::LXC;
use PVE::LXC::Config;
use PVE::RPCEnvironment;

package VolumesOnly {
    use parent -norequire, 'PVE::LXC::Config';

    sub foreach_volume {
        my ($class, $config, $visit, @more) = @_;
        return $class->SUPER::foreach_volume($config, sub { $visit->(@_) if $_[1]{type} eq 'volume' }, @more);
    }
}

my $LOCK_SECONDS = 10;
my ($verb, $vmid, $name, $description) = @ARGV;
my %tasks = (
    'create' => ['vzsnapshot', sub { VolumesOnly->snapshot_create($vmid, $name, 0, $description) }],
    'rollback' => ['vzrollback', sub { VolumesOnly->snapshot_rollback($vmid, $name) }],
    'delete' => ['vzdelsnapshot', sub { VolumesOnly->snapshot_delete($vmid, $name, 0) }],
    'force-delete' => ['vzdelsnapshot', sub { VolumesOnly->snapshot_delete($vmid, $name, 1) }],
);

# Undo what a killed 'create' has left. The half snapshot proves that the freeze and the lock are ours.
sub recover {
    my $config = VolumesOnly->load_config($vmid);
    return if ($config->{lock} // '') ne 'snapshot' || !$config->{snapshots}{$name}{snapstate};
    VolumesOnly->__snapshot_freeze($vmid, 1) if PVE::LXC::check_running($vmid);
    # A task that still works holds this lock, and must keep its snapshot.
    PVE::GuestHelpers::guest_migration_lock($vmid, $LOCK_SECONDS, sub {
        VolumesOnly->remove_lock($vmid, 'snapshot');
        VolumesOnly->snapshot_delete($vmid, $name, 1);
    });
}

# An ended task counts as running until somebody updates the list, and pvestatd may be down.
sub update_task_list {
    my $environment = PVE::RPCEnvironment::get();
    $environment->broadcast_tasklist($environment->active_workers());
}

# Go on in the background. The caller's process ends as soon as it has passed on the UPID.
sub detach {
    pipe my $reader, my $writer or die "pipe: $!\n";
    if (fork() // die "fork: $!\n") {
        close $writer;
        print readline($reader) // exit 1;
        exit 0;
    }
    POSIX::setsid();
    open STDOUT, '>&', $writer or die "stdout: $!\n";
}

die "expected a verb, a VMID and a snapshot of nanny-ops\n"
    if @ARGV < 3 || !($tasks{$verb} || $verb eq 'recover') || $vmid !~ /\A\d+\z/a || $name !~ /\Ananny-[\w-]+\z/a;

# No snapshot is made that could not be thawed, used or removed.
for my $method (qw(foreach_volume snapshot_create snapshot_rollback snapshot_delete __snapshot_freeze remove_lock)) {
    die "this version of Proxmox VE has no function $method\n" if !PVE::LXC::Config->can($method);
}

# The unit that limits the freeze of 'create' lasts as long as this process. Other tasks may take hours.
detach() if $verb ne 'create' && $verb ne 'recover';

PVE::RPCEnvironment->setup_default_cli_env();
if ($verb eq 'recover') {
    recover();
} else {
    my ($type, $work) = $tasks{$verb}->@*;
    my $locked_work = sub { PVE::GuestHelpers::guest_migration_lock($vmid, $LOCK_SECONDS, $work) };
    my $upid = PVE::RPCEnvironment::get()->fork_worker($type, $vmid, 'root@pam', $locked_work, 1);
    my $worker = hex((split /:/, $upid)[2]);
    local $SIG{PIPE} = 'IGNORE';    # the job may have been killed
    local $SIG{TERM} = sub { kill 'KILL', -$worker if $verb eq 'create' };    # it has a session of its own
    open STDERR, '>', '/dev/null';
    syswrite STDOUT, "$upid\n";
    waitpid $worker, 0;
}
update_task_list();
