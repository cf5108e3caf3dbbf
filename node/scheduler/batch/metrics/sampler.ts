// Generates the shell code that samples a running task on its node, and parses its record. Pure.
//
// A sample is one run of awk in the background, so it cannot delay the walltime or a signal. It
// continues the totals of the previous sample, and overwrites them in `<base>.usage` with a single
// write. The file is never truncated, so a killed sampler loses nothing.

import { quotedWord } from '../../../../protocol/base/shell-word.ts'
import type { TaskMetrics } from '../../../../protocol/rules/jobs/metrics/task-metrics.ts'
import { chunksOf, type Resources } from '../../driver.ts'

export interface Sample {
  readonly elapsedMs: number
  /** CPU time of the task's process tree. */
  readonly cpuMs: number
  /** CPU time of the job's cgroup, including its earlier tasks. */
  readonly groupCpuMs: number | undefined
  /** Slurm starts job steps outside that tree. `hidden`: srun was seen, but no step's process. */
  readonly steps: 'none' | 'hidden' | 'seen'
  /** A lower bound, because a step may end between samples. */
  readonly stepCpuMs: number
  readonly memoryBytes: number
  readonly memoryBytesPeak: number
  readonly gpu: Pick<TaskMetrics, 'gpuPercent' | 'gpuMemoryBytesPeak' | 'gpuMemoryBytesTotal'>
  /** The part of the elapsed time for which the GPUs were measured. */
  readonly gpuMs: number
}

/** Shorter tasks are never sampled. */
export const firstSampleMs = 2_000

/**
 * Defines `gn_sample PID BASE ELAPSED`, which takes a sample if one is due. PID is the task's first
 * process, and ELAPSED is in hundredths of a second. The interval grows to about 10 s, and to 30 s
 * after ten minutes. `$gn_cpu_file` may name the CPU counter of the job's cgroup.
 */
export function sampleFunction(resources: Resources): string {
  const gpus = chunksOf(resources)[0]!.gpusPerNode
  const program = [readTotals, readProc, sumProcesses, gpus > 0 ? sumGpus(gpus) : '', writeTotals]
  return `gn_sampled= gn_sampler= gn_cpu_file=
gn_sample() {
  [ "$1" = "$gn_sampled" ] || gn_sampled=$1 gn_due=${firstSampleMs / 10}
  [ "$3" -ge "$gn_due" ] || return 0
  gn_due=$(($3 + ($3 < 2850 ? $3 / 3 : $3 < 60000 ? 950 : 2950)))
  # A hung sampler must not be joined by others.
  if [ -n "$gn_sampler" ] && read -r gn_line <"/proc/$gn_sampler/stat"; then
    case $gn_line in *'(awk) '[!Z]*) return 0 ;; esac
  fi
  [ ! -h "$2.usage" ] && { [ -f "$2.usage" ] || [ ! -e "$2.usage" ]; } || return 0
  LC_ALL=C GN_RECORD="$2.usage" GN_CPU="$gn_cpu_file" awk -v root="$1" -v elapsed="$3" \\
    -v task="$GRIDNODE_TASK_ID" ${quotedWord(program.join('\n'))} /proc/[0-9]* </dev/null 1<>"$2.usage" &
  gn_sampler=$!
} 2>/dev/null`
}

const readTotals = `function first(file,  line) { getline line <file; close(file); return line }
function max(a, b) { return a + 0 > b + 0 ? a + 0 : b + 0 }
BEGIN {
  split(first(ENVIRON["GN_RECORD"]), old)
  steps = old[5] + 0; peak = old[9]
  gpu_time = old[10]; gpu_sum = old[11]; gpu_peak = old[12] + 0; gpu_size = old[13]
}`

/**
 * `fetch` stores the matching lines of a file of each process in `proc`. grep reads them, because
 * mawk exits on the read error that occurs if a process ends while its file is open.
 */
const readProc = `function fetch(pids, file, pattern,  list, n, command, line, key) {
  for (n = split(pids, list); n > 0; close(command)) {
    command = "unset GREP_OPTIONS; exec grep -s " pattern " /dev/null"
    do { command = command " /proc/" list[n] "/" file } while (--n % 1000)
    while ((command | getline line) > 0) {
      key = substr(line, 7, index(line, ":") - 7)
      proc[key] = proc[key] " " substr(line, length(key) + 8)
    }
  }
}
function kib(file, key,  word, n) {
  for (n = split(proc[file], word); n > 1; n--) if (word[n - 1] == key) return word[n] + 0
  return 0
}`

/**
 * The task consists of the descendants of its first process, the orphans in its process group, and
 * the job steps on this node. The fields are those of proc(5). Resident sizes count shared pages
 * once per process; the exact sizes are slow to read, and needless if one process dominates.
 *
 * A large node has thousands of processes. Those with lower IDs than the task's are skipped until
 * the IDs have wrapped around, or could have at 5,000 new processes per second.
 */
const sumProcesses = String.raw`function add(pid, kind,  list, n) {
  if (pid in member) return
  member[pid] = kind; members = members " " pid
  for (n = split(children[pid], list); n > 0; n--) add(list[n], kind)
}
function in_task(file,  line, found, tag) {
  tag = ENVIRON["GN_RECORD"]; sub(/.*\//, "", tag); sub(/[.].*/, "", tag)
  RS = "\0"
  while ((getline line <file) > 0)
    if (line == "GRIDNODE_TRANCHE=" tag || line == "GRIDNODE_TASK_ID=" task) found++
  close(file)
  RS = "\n"
  return found == 2
}
function scan(pids,  list, n, p, text, head, f, parents) {
  fetch(pids, "stat", ".")
  for (n = split(pids, list); n > 0; n--) {
    p = list[n]; text = proc[p "/stat"]; split(text, head)
    if (!sub(/^.*\) /, "", text) || split(text, f) < 20) continue
    name[p] = head[2]; state[p] = f[1]; parent[p] = f[2]; group[p] = f[3]; born[p] = f[20] + 0
    ticks[p] = f[12] + f[13] + f[14] + f[15]
    if (p + 0 >= lowest && f[2] + 0 < lowest && !(f[2] in children)) parents = parents " " f[2]
    children[f[2]] = children[f[2]] " " p
  }
  if (parents != "") scan(parents)
}
BEGIN {
  split(first("/proc/loadavg"), f)
  if (f[5] + 0 >= root && elapsed * 50 < first("/proc/sys/kernel/pid_max") + 0) lowest = root + 0
  for (i = 1; i < ARGC; i++) if (substr(ARGV[i], 7) + 0 >= lowest) recent = recent " " substr(ARGV[i], 7)
  scan(recent)
  if (!(root in born)) exit
  add(root, "tree")
  for (p in born)
    if (born[p] > born[root] && group[p] == group[root] && group[parent[p]] != group[root]) add(p, "tree")
  for (p in member) if (name[p] == "(srun)" && ENVIRON["SLURM_JOB_ID"] != "") steps = max(steps, 1)
  if (steps) for (p in born) {
    if (born[p] <= born[root] || state[p] == "Z" || name[p] == "(slurmstepd)") continue
    if ((parent[p] in born) && name[parent[p]] != "(slurmstepd)") continue
    if (in_task("/proc/" p "/environ")) { add(p, "step"); steps = 2 }
  }
  fetch(members, "status", "^Vm")
  for (p in member) {
    cpu[member[p]] += ticks[p]
    size[p] = kib(p "/status", "VmRSS:")
    memory += size[p]; largest = max(largest, size[p])
    peak = max(peak, kib(p "/status", "VmHWM:"))
  }
  if (memory > 1.1 * largest) fetch(members, "smaps_rollup", "^Pss:")
  for (p in member) if (size[p] && (exact = kib(p "/smaps_rollup", "Pss:"))) memory += exact - size[p]
  if (!memory) exit
  if (ENVIRON["GN_CPU"] != "")
    group_ms = split(first(ENVIRON["GN_CPU"]), f) == 2 ? f[2] / 1000 : f[1] / 1000000
}`

/**
 * nvidia-smi ignores CUDA_VISIBLE_DEVICES. It lists only the task's GPUs if the site confines
 * devices, and all others too otherwise. Nothing is recorded unless exactly the task's GPUs are
 * identified and report numbers; a MIG device reports `[N/A]`.
 */
function sumGpus(count: number): string {
  return `BEGIN {
  query = "set -- $(command -v timeout); exec \${1:+$1 -s KILL 5} nvidia-smi" \\
    " --query-gpu=index,uuid,utilization.gpu,memory.used,memory.total --format=csv,noheader,nounits"
  while ((query | getline text) > 0) if (split(text, f, ", *") == 5) gpu[++listed] = text
  close(query)
  split(ENVIRON["CUDA_VISIBLE_DEVICES"], ids, ", *")
  for (i = 1; i <= listed; i++) {
    split(gpu[i], f, ", *")
    own = listed == ${count}
    for (id in ids) if (ids[id] == f[1] || (ids[id] ~ /^GPU-./ && index(f[2], ids[id]) == 1)) own = 1
    if (!own || (f[3] f[4] f[5]) !~ /^[0-9]+$/) continue
    measured++; busy += f[3]
    if (f[4] + 0 >= fullest) { fullest = f[4] + 0; capacity = f[5] }
  }
  if (measured == ${count}) {
    gpu_time += elapsed - old[2]; gpu_sum += (elapsed - old[2]) * busy / measured
    if (fullest >= gpu_peak) { gpu_peak = fullest; gpu_size = capacity }
  }
}`
}

/** Some versions of awk limit `%d` to 32 bits. */
const writeTotals = String.raw`BEGIN {
  printf "usage${' %.0f'.repeat(12)} done\n", elapsed, cpu["tree"], group_ms,
    steps, old[6] + max(0, cpu["step"] - old[7]), cpu["step"], memory, max(peak, memory),
    gpu_time, gpu_sum, gpu_peak, gpu_size
}`

/** Returns undefined for an invalid record. The remains of a longer record may follow the line. */
export function parseSample(text: string): Sample | undefined {
  const fields = /^usage((?: \d{1,12}){12}) done\n/.exec(text)?.[1]?.trim().split(' ').map(Number)
  if (!fields) return undefined
  const [elapsed = 0, ticks = 0, groupMs = 0, steps = 0, stepTicks = 0] = fields
  const [kib = 0, kibPeak = 0, gpuTime = 0, gpuSum = 0, mibPeak = 0, mibTotal = 0] = fields.slice(6)
  const hasGpus = gpuTime > 0 && mibPeak <= mibTotal && mibTotal < 2 ** 32
  return {
    elapsedMs: elapsed * 10,
    cpuMs: ticks * 10,
    groupCpuMs: groupMs || undefined,
    steps: steps === 0 ? 'none' : steps === 1 ? 'hidden' : 'seen',
    stepCpuMs: stepTicks * 10,
    memoryBytes: kib * 1_024,
    memoryBytesPeak: kibPeak * 1_024,
    gpuMs: gpuTime * 10,
    gpu: {
      ...(hasGpus && {
        gpuPercent: Math.min(100, Math.round(gpuSum / gpuTime)),
        gpuMemoryBytesPeak: mibPeak * 2 ** 20,
        gpuMemoryBytesTotal: mibTotal * 2 ** 20,
      }),
    },
  }
}
