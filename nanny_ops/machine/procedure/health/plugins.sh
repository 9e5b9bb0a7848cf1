# shellcheck shell=sh
# Run the admin's own checks, and print the exit code and the first line of each. Arguments: their folder, and
# --no-run to print only those that cannot run.
# They run as root, so only root may be able to change them.
cd / || exit
folder=$1 option=${2:-} count=0 until=$(($(date +%s) + 120))
tell() { printf 'plugin\t%s\t%s\t%s\n' "$(printf '%.100s' "${file##*/}" | tr '\t\n' '  ')" "$1" "$(printf '%.300s' "$2" | tr '\t\r' '  ')"; }
is_of_root() { [ -n "$(find -L "$1" -prune -user root ! -perm -002 \( ! -perm -020 -o -group root \))" ]; }
for file in "$folder"/*; do
    case $file in *~ | *.bak | *.disabled | *.dpkg-* | *.rpmnew | *.rpmsave | *.apk-new | *.pacnew) continue ;; esac
    count=$((count + 1))
    if [ ! -e "$file" ]; then
        [ ! -L "$file" ] || tell 3 'it is a link to a file that is missing'
    elif [ ! -f "$file" ]; then
        :
    elif [ ! -x "$file" ]; then
        case $(head -c 4 "$file" | tr -d '\0') in
            '#!'* | ?ELF) tell 3 "it is not executable; use 'chmod +x', or end its name with .disabled" ;;
        esac
    elif real=$(readlink -f "$file") && ! { is_of_root "$real" && is_of_root "${real%/*}/" && is_of_root "$folder" && is_of_root "${folder%/*}"; }; then
        tell 3 'another user than root may change it or its folder'
    elif head -n 1 "$file" | grep -q "^#!.*$(printf '\r')"; then
        tell 3 'its lines end with CRLF, so its interpreter is not found; save it with LF'
    elif [ $count -gt 20 ] || [ "$(date +%s)" -ge $until ]; then
        tell 3 'there is room for 20 checks, and for 2 minutes in all'
    elif [ "$option" != --no-run ]; then
        # A program that the check leaves running would keep a pipe open.
        said=$({ timeout -k 2 30 "$file" </dev/null 2>&1; printf '\n%s\n' $?; } | timeout 35 awk '
            NR == 1 { sub(/\|.*/, ""); first = substr($0, 1, 300) } { last = $0 } END { print last + 0, first }')
        case ${said%% *} in
            '' | 124 | 137 | 143) tell 3 'it did not end within 30 seconds' ;;
            [012]) tell "${said%% *}" "${said#* }" ;;
            *) tell "${said%% *}" "its exit code is ${said%% *}, not 0, 1 or 2. ${said#* }" ;;
        esac
    fi
done
echo end
