# Expands the symbols in the name of a step's file, such as `%j` and `%3a`, as srun does.
#
# It must precede any code that replaces the script's variables with those of the host.
# shellcheck shell=sh

gn_own_job=${SLURM_JOB_ID:-$LSB_JOBID} gn_own_array=$SLURM_ARRAY_JOB_ID gn_own_task=$SLURM_ARRAY_TASK_ID
gn_own_name=$SLURM_JOB_NAME gn_own_user=${SLURM_JOB_USER:-$USER}

# Sets gn_path. With a task's number as the second argument, it also expands the symbols of the step.
gn_expand() {
  gn_path= gn_tail=$1
  while :; do
    case $gn_tail in *\\*) break ;; *%?*) ;; *) break ;; esac
    gn_path=$gn_path${gn_tail%%\%*} gn_tail=${gn_tail#*\%}
    gn_width=${gn_tail%%[!0-9]*}
    gn_tail=${gn_tail#"$gn_width"}
    gn_letter=${gn_tail%"${gn_tail#?}"} gn_tail=${gn_tail#?}
    case $gn_letter${2:++} in
      j*) gn_value=$gn_own_job ;;
      J*) gn_value=$gn_own_job gn_tail=.%s$gn_tail ;;
      A*) gn_value=${gn_own_array:-$gn_own_job} ;;
      a*) gn_value=${gn_own_task:-4294967294} ;;
      b*) gn_value=$((${gn_own_task:-4294967294} % 10)) ;;
      x*) gn_value=$gn_own_name gn_width= ;;
      u*) gn_value=$gn_own_user gn_width= ;;
      t+) gn_value=$2 ;;
      s+) gn_value=$GN_INDEX ;;
      n+) gn_value=0 ;;
      N+) gn_value=$SLURMD_NODENAME gn_width= ;;
      %+) gn_value=% gn_width= ;;
      *) gn_value=%$gn_width$gn_letter gn_width= ;;
    esac
    while [ ${#gn_value} -lt "${gn_width:-0}" ] && [ ${#gn_value} -lt 10 ]; do gn_value=0$gn_value; done
    gn_path=$gn_path$gn_value
  done
  gn_path=$gn_path$gn_tail
  # srun would take a name such as `0` or `alleles` for a keyword.
  case $gn_path in "$1" | /*) ;; *) gn_path=./$gn_path ;; esac
}
