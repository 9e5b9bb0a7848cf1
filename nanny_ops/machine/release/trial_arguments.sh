# shellcheck shell=sh disable=SC2034
# Take the arguments of trial.sh from before those of private_apt.sh: the services, and the texts of trial_copy.sh and
# trial_tests.sh.
services=$1 copy=$2 tests=$3
shift 3
