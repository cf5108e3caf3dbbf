// Returns the parts of a task's preface that list its nodes and their slots.

import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { readNodeName } from '../../scheduler/processes/node-name.ts'

/**
 * [VAR-3] Saves the node list of the host's scheduler in gn_nodes, one name per line, before the
 * scheduler's variables are removed.
 */
export const nodesSetup = `${readNodeName('gn_here')}
gn_nodes= gn_tasks= gn_gpus=\${SLURM_JOB_GPUS:-\${CUDA_VISIBLE_DEVICES:-$ROCR_VISIBLE_DEVICES}}
if [ -n "$SLURM_JOB_NODELIST" ]; then
  gn_tasks=$SLURM_TASKS_PER_NODE
  gn_nodes=$SLURM_JOB_NODELIST
  case $gn_nodes in *[],]*) gn_nodes=$(PATH=\${GRIDNODE_HOST_PATH:-$PATH}
    [ -e .gridnode/lookups-scheduler ] || :; scontrol show hostnames "$SLURM_JOB_NODELIST" 2>/dev/null) ;;
  esac
elif [ -n "$PBS_NODEFILE" ] && [ -r "$PBS_NODEFILE" ]; then
  gn_nodes=$(awk '!seen[$1]++ { print $1 }' "$PBS_NODEFILE")
elif [ -n "$PE_HOSTFILE" ] && [ -r "$PE_HOSTFILE" ]; then
  gn_nodes=$(awk '{ print $1 }' "$PE_HOSTFILE")
elif [ -n "$LSB_MCPU_HOSTS" ]; then
  gn_nodes=$(printf '%s\\n' $LSB_MCPU_HOSTS | awk 'NR % 2')
fi
[ -n "$gn_nodes" ] || gn_nodes=$gn_here`

/**
 * Writes the hosts file. gn_slots is `COUNTxSLOTS …`, in node order. Without the variables of a
 * scheduler, Open MPI would count the physical cores of a single node instead.
 */
export function slotsSetup(document: JobDocument): string {
  const groups =
    document.slots ??
    (document.chunks ?? [{ nodes: 1, cores: document.cores }]).map(({ nodes, cores }) => ({
      nodes,
      processes: cores,
    }))
  const slots = groups.map(({ nodes, processes }) => `${nodes}x${processes}`).join(' ')
  const expand =
    'BEGIN { n = split(slots, part, " "); for (i = 1; i <= n; i++) { ' +
    'split(part[i], x, "x"); for (j = 0; j < x[1]; j++) each[++all] = x[2] } }'
  const firstCores = groups.find(({ nodes }) => nodes > 0)?.processes ?? 1
  // Most tasks have one node, and each awk would cost them about 3 ms.
  return `gn_slots='${slots}'
case $gn_nodes in '' | *[!A-Za-z0-9._-]*)
printf '%s\\n' "$gn_nodes" | awk -v slots="$gn_slots" '${expand}
  { print $1, (NR <= all) ? each[NR] : 1 }' >.gridnode/hosts
gn_count=$(awk 'END { print NR }' .gridnode/hosts)
gn_all=$(awk '{ sum += $2 } END { print sum }' .gridnode/hosts)
gn_names=${joined(commaNames)} gn_cores_each=${joined(runs)} ;;
*)
gn_count=1 gn_all=${firstCores} gn_names=$gn_nodes gn_cores_each=${firstCores}
printf '%s %s\\n' "$gn_nodes" "$gn_all" >.gridnode/hosts ;;
esac
[ "$gn_count" -gt 1 ] || export \\
  OMPI_MCA_orte_set_default_slots="\${OMPI_MCA_orte_set_default_slots:-$gn_all}" \\
  PRTE_MCA_prte_set_default_slots="\${PRTE_MCA_prte_set_default_slots:-$gn_all}"`
}

export const nodeFile = (action: string, file: string): string =>
  `"$(awk '${action}' .gridnode/hosts >.gridnode/${file}; printf %s "$PWD/.gridnode/${file}")"`
export const joined = (action: string): string => `"$(awk '${action}' .gridnode/hosts)"`
const commaNames = `BEGIN { ORS = "" } NR > 1 { print "," } { print $1 }`
export const manyNames = `BEGIN { ORS = "" } { for (i = 0; i < $2; i++) { print gap $1; gap = " " } }`
/** Compresses repeated counts in Slurm's notation: 4(x2),3. */
const runs = `function out() { if (n) { print gap last (n > 1 ? "(x" n ")" : ""); gap = "," } }
  BEGIN { ORS = "" } $2 != last { out(); n = 0; last = $2 } { n++ } END { out() }`
