// [FACT-1] Generates the script that reports a node's hardware and a job's variables, and derives
// findings from its reports. Pure.

import { isSessionVariable } from '../../../protocol/rules/jobs/job-variables.ts'
import { commonFeatures, gpuNamed } from '../../../protocol/rules/jobs/platform/hardware-names.ts'
import {
  additionsMax,
  threadNames,
  type Addition,
} from '../../../protocol/rules/jobs/platform/home-facts.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { looksSecret } from '../../../protocol/rules/jobs/secret-variables.ts'

type Report = ReadonlyMap<string, readonly string[]>

export interface ProbedNode {
  readonly name: string
  readonly cpu: readonly string[]
  readonly gpu?: { readonly model: string; readonly memoryGb: number }
}

/** Needs the function `limited` of the probe's script. */
export const hardwareLines = `echo "scheduler_node \${SLURMD_NODENAME:-$(uname -n)}"
while read -r name rest; do
  case $name in flags | Features) echo "cpu_flags $rest"; break ;; esac
done </proc/cpuinfo
limited nvidia-smi --query-gpu=name,memory.total --format=csv,noheader,nounits | each gpu_hardware`

/** A value with a newline is reported as `?`. The variables of this script are not exported. */
export const variableLines = `for gn_name in $(env | sed -n 's/^\\([A-Za-z_][A-Za-z0-9_]*\\)=.*/\\1/p'); do
  eval "gn_value=\\$$gn_name"
  case $gn_value in *'
'*) gn_value=? ;; esac
  printf 'variable %s=%s\\n' "$gn_name" "$gn_value"
  case $gn_value in /*) [ -d "$gn_value" ] && [ -w "$gn_value" ] || continue ;; *) continue ;; esac
  echo "directory $gn_name $(stat -f -c %T "$gn_value/") $(ls -A "$gn_value/" | head -n 1 | wc -l)"
done`

export function probedNode(report: Report): ProbedNode | undefined {
  const [name, flags] = [report.get('scheduler_node')?.[0], report.get('cpu_flags')?.[0]]
  if (!name || name.length > 255 || !flags) return undefined
  const [only, ...others] = new Set(report.get('gpu_hardware'))
  const [, product = '', mib] = /^(.*), (\d{1,6})$/.exec(only ?? '') ?? []
  const named = others.length === 0 ? gpuNamed(product) : undefined
  // Error correction takes a varying part of the memory, so the size in the name is preferred.
  const measured = Math.round(Number(mib) / 1_024)
  const gpu = named && { ...named, memoryGb: named.memoryGb && Math.max(named.memoryGb, measured) }
  return { name, cpu: commonFeatures([flags.split(' ')]), ...(gpu && { gpu }) }
}

/** Files on any other file system may be meant to outlast the job. */
const localSystems = /^(ext\d.*|xfs|btrfs|zfs|f2fs|tmpfs|ramfs|overlay.*)$/
const identityNames =
  /^(USER|HOSTNAME|QUEUE|SLURMD_NODENAME|SLURM_JOB_(USER|[UG]ID|ACCOUNT|QOS|PARTITION|NAME))$/
/** The daemon and the schedulers set these. */
const usualNames =
  /^(PATH|LANG|TZ|LC_ALL|ENVIRONMENT|ARC|JOB_(ID|NAME|SCRIPT)|N(HOSTS|QUEUES|SLOTS)|PE(_HOSTFILE)?|QUEUE|REQ(NAME|UEST)|RESTARTED|(I_MPI_)?HYDRA_\w+|(OMPI|PRTE)_MCA_plm_slurm_args)$/

/**
 * Classifies the variables of jobs that differ in their CPUs.
 *
 * @param privateDirectories each job has its own instance of these
 */
export function additionsIn(
  reports: readonly Report[],
  privateDirectories: readonly string[],
): Addition[] | undefined {
  const runs = reports.map((report) => ({
    env: new Map(report.get('variable')?.map((one) => one.split(/=(.*)/, 2) as [string, string])),
    directories: report.get('directory')?.map((one) => one.split(' ')) ?? [],
  }))
  const valuesOf = (name: string): string[] => runs.map(({ env }) => env.get(name) ?? '')
  const perTask = valuesOf('SLURM_CPUS_PER_TASK')
  const perNode = runs.map(({ env }) => env.get('SLURM_CPUS_ON_NODE') ?? env.get('NSLOTS'))
  const names = [...new Set(runs.flatMap(({ env }) => [...env.keys()]))].sort()
  const identity = names.filter((name) => identityNames.test(name)).flatMap(valuesOf)
  const paths: string[] = []
  const classify = (name: string): Omit<Addition, 'name'> => {
    const values = valuesOf(name)
    const [first = ''] = values
    const isOwn =
      new Set(values).size === runs.length || privateDirectories.some((one) => isInside(first, one))
    const isScratch = runs.every(({ directories }) => {
      const [, system = '', entries] = directories.find(([one]) => one === name) ?? []
      return localSystems.test(system) && ((isOwn && entries === '0') || name === 'TMPDIR')
    })
    if (isScratch && !/^((OLD)?PWD|GRIDNODE_.*)$/.test(name)) {
      if (!paths.includes(first)) paths.push(first)
      return { kind: 'scratch', value: String(paths.indexOf(first)) }
    }
    const otherwise = values[perTask.indexOf('')] ?? '?'
    if (values.every((one, at) => one === perNode[at])) {
      // With whole cores or nodes, all jobs get the same CPUs, and a constant would look the same.
      const isCertain = new Set(perNode).size > 1 || threadNames.test(name)
      return { kind: isCertain ? 'node_cpus' : 'unknown', value: '' }
    }
    if (new Set(values).size > 1) {
      const follows = values.every((one, at) => one === (perTask[at] || otherwise))
      if (follows && /^1?$/.test(otherwise)) return { kind: 'task_cpus', value: otherwise }
    } else if (/^[\w.+,-]{1,64}$/.test(first) && !looksSecret(name, first)) {
      const isPersonal = identity.some((one) => one.length > 1 && first.includes(one))
      if (!isPersonal) return { kind: 'constant', value: first }
    }
    return { kind: 'unknown', value: '' }
  }
  const all = names
    .filter((name) => /^\w{1,128}$/.test(name) && !usualNames.test(name))
    .map((name) => ({ name, ...classify(name) }))
    .filter(({ name, kind }) => kind === 'scratch' || !isSessionVariable(name))
  return all.length <= additionsMax ? all : undefined
}
