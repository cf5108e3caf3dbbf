# Defines `gn_sample` (sampler.ts).
#
# Parameters: `gn_sample_program`, the awk program, and `gn_first_due`, the time of the first
# sample.
# shellcheck shell=sh

gn_sampled= gn_sampler= gn_cpu_file=
gn_sample() {
  [ "$1" = "$gn_sampled" ] || gn_sampled=$1 gn_due=$gn_first_due
  [ "$3" -ge "$gn_due" ] || return 0
  gn_due=$(($3 + ($3 < 2850 ? $3 / 3 : $3 < 60000 ? 950 : 2950)))
  # A hung sampler must not be joined by others.
  if [ -n "$gn_sampler" ] && read -r gn_line <"/proc/$gn_sampler/stat"; then
    case $gn_line in *'(awk) '[!Z]*) return 0 ;; esac
  fi
  [ ! -h "$2.usage" ] && { [ -f "$2.usage" ] || [ ! -e "$2.usage" ]; } || return 0
  LC_ALL=C GN_RECORD="$2.usage" GN_CPU="$gn_cpu_file" awk -v root="$1" -v elapsed="$3" \
    -v task="$GRIDNODE_TASK_ID" "$gn_sample_program" /proc/[0-9]* </dev/null 1<>"$2.usage" &
  gn_sampler=$!
} 2>/dev/null
