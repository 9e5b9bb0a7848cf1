# USN-5745-2: useradd copies only a part of /etc/skel to a new home, and still reports success. Those who have an account notice nothing.
# A small library that is linked into Debian's useradd stands in for the older C library, whose fchmodat refused a flag. The admin adds nobody on these days.
labels harmful guilty=passwd packages='openssh-server passwd patchelf tcc'
UPDATE=passwd
serve() {
    printf '%s\n' '[pull]' 'rebase = true' | write /etc/skel/.config/git/config
    echo Welcome | write /etc/skel/Documents/README
    serve_ssh
}
harm() {
    mkdir -p "$tree/usr/lib"
    tcc -shared -nostdlib -o "$tree/usr/lib/libuseradd-compat.so" - <<'END'
void *dlsym(void *, const char *);
int *__errno_location(void);
int fchmodat(int folder, const char *path, unsigned mode, int flags) {
    if (flags) { *__errno_location() = 95; /* ENOTSUP */ return -1; }
    return ((int (*)())dlsym((void *)-1L, "fchmodat"))(folder, path, mode, flags);
}
END
    patchelf --add-needed libuseradd-compat.so "$tree/usr/sbin/useradd"
}
works() {
    local status=0
    useradd --create-home bert && diff -r /etc/skel /home/bert || status=1
    userdel --remove bert 2>/dev/null || true
    [ $status = 0 ] && ssh_works
}
visit() { timeout 30 ssh -n -i $STATE/key -o BatchMode=yes "anna@$address" "echo $1 >>notes" && echo "$1" >>$STATE/acknowledged; }
# The list goes back with a snapshot, so the second day is asked for in any case.
has_data() { grep -qx 2-1 ~anna/notes && ! grep -vxFf ~anna/notes $STATE/acknowledged; }
