# shellcheck shell=sh
# Print a row with the command of each job that cron, anacron or at is running.
# A program from @reboot, and one that has run for a day, is a daemon and no job. The jobs of a node's containers
# are left out.

cron_jobs() { # the time in seconds since 1970
    # cron makes this file just before it starts the programs from @reboot.
    booted=$(stat -c %Y /run/crond.reboot /run/cron.reboot 2>/dev/null | head -n 1)
    cat /proc/self/stat /proc/[0-9]*/stat 2>/dev/null | awk -v now="$1" -v booted="${booted:-0}" '
        function first(file, line) { line = ""; getline line <file; close(file); return line }
        {
            name = $0; sub(/^[0-9]+ \(/, "", name); sub(/\) [^)]*$/, "", name)
            rest = $0; sub(/^.*\) /, "", rest); split(rest, field, " ")
            if (NR == 1) ticks = field[20]
            else if (name ~ /^(cron|crond|CRON|CROND|anacron|atd)$/) scheduler[$1] = 1
            else if (field[1] != "Z") { parent[$1] = field[2]; start[$1] = field[20]; program[$1] = name }
        }
        END {
            for (pid in parent) {
                age = (ticks - start[pid]) / 100
                if (!(parent[pid] in scheduler) || age > 86400 || (now - age > booted - 3 && now - age < booted + 3)) continue
                if (first("/proc/" pid "/cgroup") ~ /\/lxc[.\/]/ || ++count > 20) continue
                # Only the names of programs are shown, since arguments may contain passwords.
                for (child in parent) if (parent[child] == pid && program[pid] ~ /^(da|ba|a)?sh$/) program[pid] = program[child]
                gsub(/[^A-Za-z0-9_.+-]/, "?", program[pid])
                print "cron_job\t" program[pid]
            }
        }'
}
