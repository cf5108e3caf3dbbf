// [VAR-9] Encodes what a task's process inherits from the submitter besides variables: the umask and
// the soft resource limits. A variable carries them, which a released host ignores.

import { processVariable, umaskVariable } from './carried-fields.ts'
import type { JobDocument } from './job.ts'

/** The names of `sbatch --propagate`. */
export const limitNames = [
  'AS',
  'CORE',
  'CPU',
  'DATA',
  'FSIZE',
  'MEMLOCK',
  'NOFILE',
  'NPROC',
  'RSS',
  'STACK',
] as const

export type LimitName = (typeof limitNames)[number]

export interface ResourceLimit {
  readonly name: LimitName
  /** `unlimited`, or a decimal number in the unit of setrlimit(2). */
  readonly value: string
  /** The task's stderr gets no notice if the host cannot grant the limit. */
  readonly isQuiet: boolean
}

interface ProcessSettings {
  /** Three octal digits. */
  readonly umask: string | undefined
  /** Standard error is written to standard output, so that they interleave. */
  readonly joinsStreams: boolean
  readonly limits: readonly ResourceLimit[]
}

/** Returns words such as `umask=022 join STACK=unlimited CORE=0?`. */
export function encodeProcessSettings({ umask, joinsStreams, limits }: ProcessSettings): string {
  return [
    ...(umask === undefined ? [] : [`umask=${umask}`]),
    ...(joinsStreams ? ['join'] : []),
    ...limits.map(({ name, value, isQuiet }) => `${name}=${value}${isQuiet ? '?' : ''}`),
  ].join(' ')
}

/** Ignores unknown and malformed words. */
export function processSettingsOf({
  environment,
}: Pick<JobDocument, 'environment'>): ProcessSettings {
  const variable = (name: string): string | undefined =>
    environment.find((one) => one.name === name)?.value
  const words = variable(processVariable)?.split(' ') ?? []
  const valueOf = (name: string): string =>
    words.find((word) => word.startsWith(`${name}=`))?.slice(name.length + 1) ?? ''
  return {
    umask: /^[0-7]{3}$/.exec(variable(umaskVariable) ?? valueOf('umask'))?.[0],
    joinsStreams: words.includes('join'),
    limits: limitNames.flatMap((name) => {
      const [, value, quiet] = /^(unlimited|[0-9]{1,18})(\??)$/.exec(valueOf(name)) ?? []
      return value === undefined ? [] : { name, value, isQuiet: quiet === '?' }
    }),
  }
}
