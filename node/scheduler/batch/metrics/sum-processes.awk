# The first part of the sampler (sampler.ts): reads the previous sample, and sums the CPU time and
# the memory of the task's processes.

function first(file,  line) { getline line <file; close(file); return line }
function max(a, b) { return a + 0 > b + 0 ? a + 0 : b + 0 }
BEGIN {
  split(first(ENVIRON["GN_RECORD"]), old)
  steps = old[5] + 0; peak = old[9]
  gpu_time = old[10]; gpu_sum = old[11]; gpu_peak = old[12] + 0; gpu_size = old[13]
}

# `fetch` stores the matching lines of a file of each process in `proc`. grep reads them, because
# mawk exits on the read error that occurs if a process ends while its file is open.
function fetch(pids, file, pattern,  list, n, command, line, key) {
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
}

# The task consists of the descendants of its first process, the orphans in its process group, and
# the job steps on this node. The fields are those of proc(5). Resident sizes count shared pages
# once per process; the exact sizes are slow to read, and needless if one process dominates.
#
# A large node has thousands of processes. Those with lower IDs than the task's are skipped until
# the IDs have wrapped around, or could have at 5,000 new processes per second.
function add(pid, kind,  list, n) {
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
}
