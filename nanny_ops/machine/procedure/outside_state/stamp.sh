# Print a line for each file: its size and time, "-" if it is missing, or "?" if it cannot be read.
export LC_ALL=C TZ=UTC0
for file; do
    if said=$(stat -c '%s %y' "$file" 2>&1); then
        printf '%s\n' "${said% +0000}"
    else
        case $said in *'No such file or directory') echo - ;; *) echo '?' ;; esac
    fi
done
