// Generates the shell code that reads the counters of a job's cgroup, version 1 or 2. Pure.
//
// It uses only builtins, because an extra process would cost as much as a short task.

/**
 * Locates the cgroup whose name is the shell expression `group`, and defines `measure`, which sets
 * `$gn_cpu` in microseconds. For the job's first task it also sets `$peak` and `$files`; the job cannot
 * reset the peak for later ones.
 *
 * `measure` also ends the task as `memory` if the kernel has killed a process in the script's own cgroup,
 * as Slurm does with the job. The task may have ignored that, and Slurm reports it only when the job has ended.
 */
export function cgroupMeasurement(group: string): string {
  return `gn_peak_file= gn_kills_file=
{
  while IFS=: read -r gn_id gn_controllers gn_path; do
    case $gn_path/ in /*/${group}/*) ;; *) continue ;; esac
    gn_own=/sys/fs/cgroup/$gn_controllers$gn_path
    gn_path="/sys/fs/cgroup/$gn_controllers\${gn_path%%/${group}*}/${group}"
    case $gn_controllers in
      memory) gn_peak_file=$gn_path/memory.max_usage_in_bytes gn_kills_file=$gn_own/memory.oom_control ;;
      *cpuacct*) gn_cpu_file=$gn_path/cpuacct.usage ;;
      '') gn_peak_file=\${gn_peak_file:-$gn_path/memory.peak} gn_cpu_file=$gn_path/cpu.stat
        gn_kills_file=\${gn_kills_file:-$gn_own/memory.events} ;;
    esac
  done </proc/self/cgroup
} 2>/dev/null
measure() {
  [ -n "$ended" ] || while read -r gn_name gn_kills; do
    case "$gn_name $gn_kills" in 'oom_kill '[1-9]*) ended=memory code=137 ;; esac
  done <"$gn_kills_file"
  # Version 2 starts with the line "usage_usec N". Version 1 has only nanoseconds.
  read -r gn_name gn_cpu <"$gn_cpu_file" && gn_cpu=\${gn_cpu:-$((gn_name / 1000))}
  [ "$base" = "$job_base" ] && read -r peak <"$gn_peak_file" || return
  while read -r gn_name files; do
    case $gn_name in total_cache | file) break ;; esac
  done <"\${gn_peak_file%/*}/memory.stat"
} 2>/dev/null`
}
