# Parses the options of the emulated `srun`, for a Slurm script on a host without Slurm
# (launcher.ts). The emulation supports the options that are meaningful on a single node. Ignoring
# another is a refusal [VAR-2], unless it concerns only placement, resources or srun's own messages.
# shellcheck shell=sh

# shellcheck disable=SC2153 # Slurm has both variables.
GN_GPUS=${SLURM_GPUS_PER_TASK##*:} nodes=$SLURM_NNODES each= cpus=$SRUN_CPUS_PER_TASK gn_mode=$SLURM_OPEN_MODE
option() {
  case $1 in
    -n | --ntasks) GN_TASKS=$2 ;;
    -N | --nodes) nodes=${2%%-*} ;;
    --ntasks-per-node | --tasks-per-node) each=$2 ;;
    -c | --cpus-per-task) export SLURM_CPUS_PER_TASK="$2"; cpus=$2 ;;
    --gpus-per-task) GN_GPUS=${2##*:} ;;
    -D | --chdir) cd "$2" || exit 1 ;;
    -o | --ou*) [ "$2" = all ] || GN_OUT=$2 ;;
    -e | --er*) [ "$2" = all ] || GN_ERR=$2 ;;
    --op*) gn_mode=$2 ;;
    --mpi) mpi=$2 ;;
    --multi-prog) GN_PROGRAMS=yes ;;
    -i | --inp*) case $2 in
      all | 0) fail "$1 $2 is not supported here: redirect it in the command" ;;
      *) GN_IN=$2 ;;
    esac ;;
    --export) case ,$2, in
      *,NONE,*) fail '--export=NONE is not supported here' ;;
      *=*) fail "$1 with values is not supported here: export them before srun" ;;
      *,ALL,*) ;;
      *) note_refusal ;;
    esac ;;
    --jobid) [ "$2" = "$SLURM_JOB_ID" ] || fail "$1 must be the id of this job" ;;
    --het-group | --pack-group) fail "$1 requires Slurm, which this host does not have" ;;
    -[ABCEGIJKLOQSTWXkmpqrsuvwx] | --acc* | --*[-_]bind | --*-per-* | --comment | --constraint | \
    --contiguous | --cpu-freq | --disable-status | --distribution | --exact | --exclu* | --gpu* | \
    --gres* | --hint | --immediate | --job-name | --kill-on-bad-exit | --licenses | --mem* | \
    --network | --nice | --no-kill | --nodelist | --over* | --partition | --preserve-env | \
    --propagate | --qos | --qui* | --relative | --res* | --spread-job | --threads | --unbuffered | \
    --use-min-nodes | --verbose | --wait | --whole) ;;
    *) note_refusal ;;
  esac
}
while [ $# -gt 0 ]; do
  case $1 in
    --) shift; break ;;
    # Open MPI 5 requests it in every Slurm job.
    -V | --version) echo 'slurm 22.05.0-gridnode'; exit ;;
    --*=*) option "${1%%=*}" "${1#*=}" ;;
    --bcast | --contiguous | --disable-status | --exact | --exclusive | --immediate | \
    --interactive | --kill-on-bad-exit | --label | --multi-prog | --nice | --no-kill | \
    --overcommit | --overlap | --oversubscribe | --preserve-env | --propagate | --pty | --quiet | \
    --quit-on-interrupt | --resv-ports | --spread-job | --unbuffered | --use-min-nodes | \
    --verbose | --whole) option "$1" '' ;;
    --* | -[ABCDGJLMNRSTUWacdeimnopqrtwx])
      [ $# -gt 1 ] || fail "$1 requires a value"
      option "$1" "$2"
      shift ;;
    -[EHOQXZlsuv]?*) value=${1#-?}; option "${1%"$value"}" ''; shift; set -- "-$value" "$@"; continue ;;
    -[EHIKOQXZklsuv]) option "$1" '' ;;
    -?*) value=${1#-?}; option "${1%"$value"}" "$value" ;;
    *) break ;;
  esac
  shift
done
# [VAR-13] gn_cores is set if the job has no task count.
case ${gn_cores:+$cpus} in '' | 0* | *[!0-9]*) ;; *) [ "$cpus" -gt "$gn_cores" ] || each=${each:-$((gn_cores / cpus))} ;; esac
[ -z "$each" ] || GN_TASKS=${GN_TASKS:-$((each * ${nodes:-1}))}
GN_TASKS=${GN_TASKS:-${SLURM_NTASKS:-${nodes:-1}}}
