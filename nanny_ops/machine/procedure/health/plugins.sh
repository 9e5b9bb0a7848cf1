# shellcheck shell=sh disable=SC2016
# Run the admin's own checks, and print the exit code and the first line of each. Arguments: their folder, and
# --no-run to print only those that cannot run, or --only and a name to run one check. That name is only compared
# with the names in the folder; it never becomes part of a path.
# own_program.sh comes before this text.
cd / || exit
folder=$1 option=${2:-} wanted=${3:-} count=0 until=$(($(date +%s) + 120))
tell() { printf 'plugin\t%s\t%s\t%s\n' "$(printf '%.100s' "${file##*/}" | tr '\t\n' '  ')" "$1" "$(printf '%.300s' "$2" | tr '\t\r' '  ')"; }
for file in "$folder"/*; do
    if [ "$option" = --only ] && [ "${file##*/}" != "$wanted" ]; then continue; fi
    if is_copy "$file" || ! is_program "$file"; then continue; fi
    count=$((count + 1))
    unfit=$(why_unfit "$file")
    if [ -n "$unfit" ]; then
        tell 3 "$unfit"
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
