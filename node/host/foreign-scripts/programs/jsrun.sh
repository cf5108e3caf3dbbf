# Parses the options of the emulated `jsrun`, for an LSF script on a host without IBM's Job Step
# Manager (launcher.ts). Resource sets become tasks: -n sets, or as many as fit, with -a tasks each
# or -p tasks in total. The host decides their binding and placement. Options that name the cores of
# a specific machine are rejected. Ignoring an option with another effect, or using fewer nodes, is
# a refusal [VAR-2].
# shellcheck shell=sh

sets= each=1 cores=1 here=
hosts=$(awk 'END { print NR }' "$gn/hosts") slots=$(awk 'NR == 1 { print $2 }' "$gn/hosts")
# shellcheck disable=SC2163 # The value is NAME=VALUE.
option() {
  case $1 in
    -n | --nrs) sets=$2 ;;
    -a | --tasks_per_rs) each=$2 ;;
    -p | --np) GN_TASKS=$2 ;;
    -c | --cpu_per_rs) cores=$2 ;;
    -g | --gpu_per_rs) GN_GPUS=$2 ;;
    -r | --rs_per_host) here=$2 ;;
    -E | --env) case $2 in *=*) export "$2" ;; esac ;;
    -D | --env_no_propagate) unset "$2" ;;
    -h | --chdir) cd "$2" || exit 1 ;;
    -o | --stdio_stdout) GN_OUT=$2 ;;
    -k | --stdio_stderr) GN_ERR=$2 ;;
    -t | --stdio_input) exec <"$2" || exit 1 ;;
    -i | --immediate) fail "$1 is not supported here: end the command with &, and wait" ;;
    -A | --allocate_only | -F | --env_eval | -f | --appfile | -J | --use_reservation | \
    -S | --save_resources | -U | --use_resources | --erf_input)
      fail "$1 is not supported here" ;;
    -e | --stdio_mode) [ "$2" = collected ] || note_refusal ;;
    -[KMXbdlm] | --bind | --exit_on_error | --la* | --memory_per_rs | --rs_per_socket | --smpiargs) ;;
    *) note_refusal ;;
  esac
}
while [ $# -gt 0 ]; do
  case $1 in
    --) shift; break ;;
    --*=*) option "${1%%=*}" "${1#*=}" ;;
    -i | --immediate) option "$1" '' ;;
    --* | -[A-Za-z])
      [ $# -gt 1 ] || fail "$1 requires a value"
      option "$1" "$2"
      shift ;;
    -?*) value=${1#-?}; option "${1%"$value"}" "$value" ;;
    *) break ;;
  esac
  shift
done
[ "$cores" != ALL_CPUS ] || cores=$slots
case $GN_GPUS in 0 | ALL_GPUS) GN_GPUS= ;; esac
for number in "${sets:-1}" "$each" "$cores" "${here:-1}" "${GN_GPUS:-1}"; do
  case $number in
    ALL_HOSTS) ;;
    '' | *[!0-9]* | 0) fail "expected a number, got '$number'" ;;
  esac
done
[ -n "$here" ] || here=$((slots > cores ? slots / cores : 1))
[ "$sets" != ALL_HOSTS ] || sets=$hosts here=1
[ -n "$sets" ] || sets=${GN_TASKS:-$((here * hosts))}
nodes=$(((sets + here - 1) / here)) GN_SHARE=$each
[ "$nodes" -le "$hosts" ] || { note_refusal; nodes=$hosts; }
GN_TASKS=${GN_TASKS:-$((sets * each))}
