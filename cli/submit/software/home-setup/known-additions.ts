// [FACT-3] Decides which of the additions that the probe has found a host can give to a job.

import { basename, resolve } from 'node:path'
import { isSessionVariable } from '../../../../protocol/rules/jobs/job-variables.ts'
import { threadNames, type Addition } from '../../../../protocol/rules/jobs/platform/home-facts.ts'
import { isInside } from '../../../../protocol/rules/jobs/roots.ts'
import { sizeOf } from '../../../../protocol/scripts/job-document.ts'
import type { JobOptions } from '../../../../protocol/scripts/options/job-options.ts'
import { runVariablesOf } from '../../../../protocol/scripts/options/uniform-nodes.ts'
import type { JobText, JobUses } from './added-uses.ts'
import type { KnownAddition } from './site-additions.ts'

export interface AddedJob extends Pick<JobText, 'scan' | 'dialect'> {
  readonly options: JobOptions
  readonly directory: string
  /** The variables with which the job is submitted. */
  readonly env: Readonly<Record<string, string | undefined>>
  readonly inheritsEnvironment: boolean
}

export interface Provided {
  readonly names: ReadonlySet<string>
  readonly variables: readonly { readonly name: string; readonly value: string }[]
  /** What the host sets. */
  readonly additions: readonly Addition[]
  /** The job must not run at a host that only sets the variables. */
  readonly needsHost: boolean
}

export function provide(known: readonly KnownAddition[], uses: JobUses, job: AddedJob): Provided {
  const { scan, options } = job
  const { cores, chunks = [] } = sizeOf(options)
  const run = new Map(runVariablesOf(options, job.dialect).map(({ name, value }) => [name, value]))
  const isOneProcess = job.dialect !== 'slurm' && !run.has('SLURM_NTASKS')
  const perTask = run.get('SLURM_CPUS_PER_TASK') ?? (isOneProcess ? String(cores) : undefined)
  // At the host, all nodes share the directory, and it is below the job's own.
  const hasScratch = chunks.reduce((sum, { nodes }) => sum + nodes, 0) < 2 && !copiesItself(job)
  const [names, atHost] = [new Set<string>(), [] as Addition[]]
  const variables: { name: string; value: string }[] = []
  for (const addition of known) {
    const { name, kind, replaces } = addition
    const isNamed = uses.variables.has(name)
    const own =
      options.environment?.find((one) => one.name === name)?.value ??
      (job.inheritsEnvironment && !isSessionVariable(name, job.env[name])
        ? job.env[name]
        : undefined)
    if (own && replaces !== 'always') {
      if (replaces === 'never' && kind !== 'scratch') names.add(name)
    } else if (kind === 'scratch') {
      // Programs put sockets in TMPDIR, whose paths must be short.
      if (!hasScratch || (!isNamed && /^(TMP|TEMP|XDG_)/.test(name))) continue
      names.add(name)
      atHost.push(addition)
    } else if (isNamed || threadNames.test(name)) {
      // Another constant may describe the home's network or devices to a library.
      const cpus = kind === 'node_cpus' ? String(chunks[0]?.cores ?? cores) : perTask
      const value = kind === 'constant' ? addition.value : (cpus ?? addition.value)
      names.add(name)
      if (value !== '') variables.push({ name, value })
      if (replaces === 'always' && job.dialect === 'slurm') atHost.push(addition)
    }
  }
  const hasSteps = scan.scripts.some(({ lines }) => lines.some(({ text }) => /\bsrun\b/.test(text)))
  const needsHost = atHost.some(({ name, kind }) =>
    kind === 'scratch' ? uses.variables.has(name) : hasSteps,
  )
  const additions = atHost.map(({ name, kind, value }) => ({ name, kind, value }))
  return { names, variables, additions, needsHost }
}

/** cp refuses to copy a directory to a place below itself. */
function copiesItself({ scan, directory }: AddedJob): boolean {
  return scan.commands.some(
    ({ words: [program = '', ...args] }) =>
      basename(program) === 'cp' &&
      // The scan writes an unknown value as `*`.
      args.some((one) => one.startsWith('*')) &&
      args.slice(0, -1).some((one) => one !== '' && isInside(directory, resolve(directory, one))),
  )
}
