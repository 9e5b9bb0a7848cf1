# USN-4668-2: python-apt's templates lack the running release, so the tools that edit package sources fail. apt itself works, and nothing is logged.
# The admin's command is a stand-in that begins as add-apt-repository does. Nobody runs it on these days; the guest's users work over SSH.
labels harmful guilty=python-apt-common packages='lsb-release openssh-server python-apt-common python3-apt'
UPDATE='python-apt-common python3-apt'
serve() {
    write /usr/local/sbin/list-components 755 <<'END'
#!/usr/bin/python3
from aptsources.distro import get_distro
from aptsources.sourceslist import SourcesList
distro = get_distro()
distro.get_sources(SourcesList())
print(*(component.name for component in distro.source_template.components))
END
    serve_ssh
}
harm() { sed -i 's/^X-Version: ge 12$/X-Version: ge 13/' "$tree/usr/share/python-apt/templates/Debian.info"; }
works() { /usr/local/sbin/list-components | grep -qw main && ssh_works; }
visit() { timeout 30 ssh -n -i $STATE/key -o BatchMode=yes "anna@$address" "echo $1 >>notes" && echo "$1" >>$STATE/acknowledged; }
# The list goes back with a snapshot, so the second day is asked for in any case.
has_data() { grep -qx 2-1 ~anna/notes && ! grep -vxFf ~anna/notes $STATE/acknowledged; }
