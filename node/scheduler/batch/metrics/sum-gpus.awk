# The part of the sampler (sampler.ts) that measures GPUs.
#
# nvidia-smi ignores CUDA_VISIBLE_DEVICES. It lists only the task's GPUs if the site confines
# devices, and all others too otherwise. Nothing is recorded unless exactly the task's GPUs are
# identified and report numbers; a MIG device reports `[N/A]`.
#
# Parameter: `gpu_count`, the number of GPUs that the task has on this node.

BEGIN {
  query = "set -- $(command -v timeout); exec ${1:+$1 -s KILL 5} nvidia-smi" \
    " --query-gpu=index,uuid,utilization.gpu,memory.used,memory.total --format=csv,noheader,nounits"
  while ((query | getline text) > 0) if (split(text, f, ", *") == 5) gpu[++listed] = text
  close(query)
  split(ENVIRON["CUDA_VISIBLE_DEVICES"], ids, ", *")
  for (i = 1; i <= listed; i++) {
    split(gpu[i], f, ", *")
    own = listed == gpu_count
    for (id in ids) if (ids[id] == f[1] || (ids[id] ~ /^GPU-./ && index(f[2], ids[id]) == 1)) own = 1
    if (!own || (f[3] f[4] f[5]) !~ /^[0-9]+$/) continue
    measured++; busy += f[3]
    if (f[4] + 0 >= fullest) { fullest = f[4] + 0; capacity = f[5] }
  }
  if (measured == gpu_count) {
    gpu_time += elapsed - old[2]; gpu_sum += (elapsed - old[2]) * busy / measured
    if (fullest >= gpu_peak) { gpu_peak = fullest; gpu_size = capacity }
  }
}
