// [FACT-3] Generates the shell code that gives a task what the prologs of its home would add. Pure.

import type { Addition } from '../../../protocol/rules/jobs/platform/home-facts.ts'

export interface ProvidedAdditions {
  /** Lines for the task's directory, before its script starts. */
  readonly setup: readonly string[]
  /** The scratch variables, with their values in shell syntax. */
  readonly directories: ReadonlyMap<string, string>
}

/** Each step reads this file, because the host's own prolog has just replaced the values. */
const stepAdditions = '.gridnode/additions'
const topVariable = 'GRIDNODE_NODE_SCRATCH'

/** The script itself gets all other additions as variables of the job. */
export function providedAdditions(all: readonly Addition[]): ProvidedAdditions {
  const directories = new Map(
    all.filter(({ kind }) => kind === 'scratch').map((one) => [one.name, valueOf(one)]),
  )
  if (all.length === 0) return { setup: [], directories }
  const forSteps = all.map((one) => `[ -z ${valueOf(one)} ] || export ${one.name}=${valueOf(one)}`)
  const setup = [
    `export ${topVariable}="$PWD/.gridnode/scratch"`,
    // A requeued task starts in the same directory.
    `rm -rf "$${topVariable}" && mkdir -m 700 "$${topVariable}" ${[...new Set(directories.values())].join(' ')} || exit 125`,
    ...[...directories].map(([name, value]) => `export ${name}=${value}`),
    `echo '${topVariable}=$gn_seen/.gridnode/scratch\n${forSteps.join('\n')}' >${stepAdditions} || exit 125`,
  ]
  return { setup, directories }
}

function valueOf({ name, kind, value }: Addition): string {
  return {
    scratch: `"$${topVariable}/${value}"`,
    task_cpus: `"\${SLURM_CPUS_PER_TASK:-${value}}"`,
    node_cpus: '"$SLURM_CPUS_ON_NODE"',
    constant: `"${value}"`,
    unknown: `"$${name}"`,
  }[kind]
}
