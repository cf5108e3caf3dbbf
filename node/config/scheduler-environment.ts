// Builds the environment of the scheduler's commands from `scheduler.environment` and from the keys
// that are short forms of its entries.

import type { SchedulerKind } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import * as fields from './fields.ts'

type Variables = Readonly<Record<string, string>>
type ShortKey = 'conf' | 'server' | 'root' | 'cell' | 'qmaster_port' | 'execd_port'
type Read = { readonly [Key in ShortKey]?: string | number | undefined } & {
  readonly kind?: SchedulerKind
  readonly environment?: readonly (readonly [string, string])[]
}

/** Detection reads the first variable of a key. */
const shortKeys: { readonly [Kind in SchedulerKind]?: { [Key in ShortKey]?: string[] } } = {
  slurm: { conf: ['SLURM_CONF'] },
  pbs: { server: ['PBS_SERVER', 'PBS_DEFAULT'] },
  torque: { server: ['PBS_DEFAULT', 'PBS_SERVER'] },
  'grid-engine': {
    root: ['SGE_ROOT'],
    cell: ['SGE_CELL'],
    qmaster_port: ['SGE_QMASTER_PORT'],
    execd_port: ['SGE_EXECD_PORT'],
  },
  lsf: { conf: ['LSF_ENVDIR'] },
  htcondor: { conf: ['CONDOR_CONFIG'] },
  kubernetes: { conf: ['KUBECONFIG'] },
}

export const environmentKey = fields.key(
  "Environment variables of the scheduler's commands, such as those that profile.lsf sets. " +
    'Jobs may inherit them, so they must not contain secrets. conf, server, root, cell and the ' +
    'ports are short forms of entries in this table.',
  fields.tableOf(
    'variables',
    {
      expected: 'the name of a variable other than HOME, USER, LOGNAME, SHELL and GRIDNODE_*',
      ok: (name) => /^(?!(HOME|USER|LOGNAME|SHELL)$|GRIDNODE_)[A-Za-z_]\w{0,127}$/.test(name),
      max: 64,
    },
    fields.text('one line of text', /^[^\u0000\n]{0,4000}$/),
  ),
  {},
  { example: 'LSF_SERVERDIR = "/opt/lsf/10.1/linux3.10-glibc2.17-x86_64/etc"' },
)

export function shortKeysOf(kind: SchedulerKind): [key: ShortKey, variables: string[]][] {
  return Object.entries(shortKeys[kind] ?? {}) as [ShortKey, string[]][]
}

export function schedulerVariables(read: Read): Variables {
  const short = shortEntries(read).map(({ name, value }) => [name, value] as const)
  return Object.fromEntries([...short, ...(read.environment ?? [])])
}

export function* environmentIssues(read: Read): fields.Issues {
  const variables = schedulerVariables(read)
  for (const { key, name, value } of shortEntries(read)) {
    if (variables[name] === value) continue
    yield [
      ['scheduler', 'environment', name],
      `differs from scheduler.${key}; set only one of them`,
    ]
  }
}

function shortEntries(read: Read): { key: ShortKey; name: string; value: string }[] {
  return shortKeysOf(read.kind ?? 'embedded').flatMap(([key, names]) =>
    read[key] === undefined ? [] : names.map((name) => ({ key, name, value: String(read[key]) })),
  )
}
