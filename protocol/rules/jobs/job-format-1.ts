// Reads a signed job of format 1, which versions up to 0.7.0 wrote. Its facts are variables in its
// environment, and its platform is a term of its requirement. Those versions ignored a malformed
// fact, so the conversion does too. Every other part of gridnode knows only the current format.

import { list, record, shaped, text, unshape, type Optional, type Shape } from '../../base/shape.ts'
import { checkOptions, jobFactFields, type JobFacts } from './job-facts.ts'
import { isPossibleVariable, type Variable } from './job-variables.ts'
import { additionShape, isValidAddition } from './platform/home-facts.ts'
import { platformShape, type Platform } from './platform/job-platform.ts'
import { isValidSelector } from './platform/node-selectors.ts'
import { limitNames } from './process-settings.ts'

export const format1Environment = list(
  record({
    name: text({ bytesMax: 256, pattern: /^[A-Za-z_][A-Za-z0-9_]*$/ }),
    value: text({ bytesMax: 32_768 }),
  }),
  { max: 512 },
)

interface Format1 {
  readonly environment: readonly Variable[]
  readonly requirements: string
  readonly script: string
  readonly dialect?: string
}

type Converted = JobFacts & { readonly platform?: Platform }

export function fromFormat1<Job extends Format1>(job: Job): Job & Converted {
  const environment = unpacked(job)
  return {
    ...job,
    ...splitRequirement(job.requirements),
    ...factsInVariables(environment),
    environment: environment.filter(({ name }) => !isFactVariable(name)),
  }
}

/** The script of a forwarded job reads GRIDNODE_SLURM_JOB_ID, so that one remains a variable. */
export function isFactVariable(name: string): boolean {
  return name === 'GRIDNODE_UMASK' || Object.values(readers).some(([one]) => one === name)
}

const count = (digits = ''): number => (/^\d+$/.test(digits) ? Number(digits) : NaN)
const same = (value: string): string => value

/** For each field: its variable, and the conversion of the value, which the field's shape then checks. */
const readers: Readonly<Record<string, readonly [name: string, read: (value: string) => unknown]>> =
  {
    slots: [
      'GRIDNODE_SLOTS',
      (value) =>
        value
          .split(' ')
          .map((part) => part.split('x').map(count))
          .map(([nodes, processes]) => ({ nodes, processes })),
    ],
    implied_tasks: ['GRIDNODE_IMPLIED_NTASKS', () => 1],
    signal: [
      'GRIDNODE_SIGNAL',
      (value) => {
        const [, script, name, seconds] = /^(B:)?(\w+)@(\d+)$/.exec(value) ?? []
        return { name, seconds: count(seconds), to_script: script ? 1 : 0 }
      },
    ],
    process: ['GRIDNODE_PROCESS', processIn],
    gateway: ['GRIDNODE_GATEWAY_SITE', same],
    redirections: ['GRIDNODE_REDIRECTIONS', redirectionsIn],
    check: [
      'GRIDNODE_RECORD_LOOKUPS',
      (value) => checkOptions.filter((one) => value.split(',').includes(one)),
    ],
    replaceable_inputs: ['GRIDNODE_REPLACEABLE_INPUTS', (value) => value.split('\n')],
    array_task: ['GRIDNODE_SLURM_ARRAY_TASK', same],
    pbs_job_id: ['GRIDNODE_PBS_JOBID', same],
    pbs_server: ['GRIDNODE_PBS_SERVER', same],
    slurm_paths: ['GRIDNODE_SLURM_PATHS', jsonIn],
    additions: [
      'GRIDNODE_ADDITIONS',
      (words) =>
        words
          .split(' ')
          .map((word) => word.split(':'))
          .flatMap(([name, kind, value]) => valid(additionShape, { name, kind, value }) ?? [])
          .filter(isValidAddition),
    ],
    site_layers: [
      'GRIDNODE_SITE_LAYERS',
      (value) => ({ positions: value.split(',').map(count), bytes: 0 }),
    ],
    site_bytes: ['GRIDNODE_SITE_BYTES', count],
    home_login: ['GRIDNODE_HOME_LOGIN', pairsIn],
    module_steps: [
      'GRIDNODE_MODULE_STEPS',
      (value) =>
        value.split('\n').map((line) => {
          const [action, loads = '', ...rest] = line.split('|')
          return { action, argument: rest.join('|'), loads: loads.split(' ').filter(Boolean) }
        }),
    ],
    groups: ['GRIDNODE_GROUP', (value) => value.split(':')],
    owner_ids: [
      'GRIDNODE_IDS',
      (value) => ({ uid: count(value.split(':')[0]), gid: count(value.split(':')[1]) }),
    ],
    logical_directory: ['GRIDNODE_LOGICAL_DIRECTORY', same],
  }

export function factsInVariables(variables: readonly Variable[]): JobFacts {
  const values = new Map(variables.map(({ name, value }) => [name, value]))
  const fields: Readonly<Record<string, Optional<unknown> | undefined>> = jobFactFields
  const facts: JobFacts = Object.fromEntries(
    Object.entries(readers).flatMap(([field, [name, read]]) => {
      const [value, shape] = [values.get(name), fields[field]?.optional]
      const fact = value !== undefined && shape ? valid(shape, read(value)) : undefined
      return fact === undefined ? [] : [[field, fact]]
    }),
  )
  const [umask] = /^[0-7]{3}$/.exec(values.get('GRIDNODE_UMASK') ?? '') ?? []
  const [bytes = '0'] = /^\d{1,15}$/.exec(values.get('GRIDNODE_SITE_BYTES') ?? '') ?? []
  return {
    ...facts,
    ...(umask && { process: { ...facts.process, umask } }),
    ...(facts.site_layers && { site_layers: { ...facts.site_layers, bytes: Number(bytes) } }),
  }
}

function valid<T>(shape: Shape<T>, value: unknown): T | undefined {
  const read = shaped(shape, unshape(value))
  return read.ok ? read.value : undefined
}

/** Reads words such as `umask=022 join STACK=unlimited CORE=0?`. */
function processIn(value: string): unknown {
  const words = value.split(' ')
  const valueOf = (name: string): string =>
    words.find((word) => word.startsWith(`${name}=`))?.slice(name.length + 1) ?? ''
  return {
    umask: /^[0-7]{3}$/.exec(valueOf('umask'))?.[0],
    joins_streams: words.includes('join') ? 1 : undefined,
    limits: limitNames.flatMap((name) => {
      const [, limit, quiet] = /^(unlimited|[0-9]{1,18})(\??)$/.exec(valueOf(name)) ?? []
      return limit === undefined ? [] : { name, value: limit, quiet: quiet ? 1 : 0 }
    }),
  }
}

/** Reads shell statements such as `: complete; >> "log"`. Without that mark, the list is no evidence. */
export function redirectionsIn(value: string): JobFacts['redirections'] {
  if (!value.startsWith(': complete')) return undefined
  const modes = { '>': 'overwrite', 'test -e': 'header', '>>': 'append' } as const
  return value.split('; ').flatMap((statement) => {
    const [operator = '', name = ''] = statement.split('"')
    const [, mode] = Object.entries(modes).find(([one]) => one === operator.trim()) ?? []
    const pattern = name.replaceAll(/\$\{#(\d{1,5})\}/g, (_, code) =>
      String.fromCharCode(Number(code)),
    )
    return mode ? { mode, pattern } : []
  })
}

function jsonIn(value: string): unknown {
  try {
    return JSON.parse(value)
  } catch {
    return undefined
  }
}

/** Reads a JSON list of [name, value]. */
function pairsIn(json: string): Variable[] {
  const pairs = jsonIn(json)
  return (Array.isArray(pairs) ? pairs : []).flatMap((pair: unknown) => {
    const [name, value] = (Array.isArray(pair) ? pair : []) as unknown[]
    const isText = typeof name === 'string' && typeof value === 'string'
    return isText && isPossibleVariable(name, value)
      ? { name: name.toWellFormed(), value: value.toWellFormed() }
      : []
  })
}

/** GRIDNODE_MORE_0, _1, … have the variables that the list cannot. GRIDNODE_NAMED lists the named ones. */
function unpacked(job: Format1): (Variable & { readonly inherited?: number })[] {
  const all = new Map(job.environment.map(({ name, value }) => [name, value]))
  const names = all.get('GRIDNODE_NAMED')?.split(' ') ?? namedByPosition(job)
  all.delete('GRIDNODE_NAMED')
  let more = ''
  for (let part = 0; all.has(`GRIDNODE_MORE_${part}`); part++) {
    more += all.get(`GRIDNODE_MORE_${part}`)
    all.delete(`GRIDNODE_MORE_${part}`)
  }
  for (const { name, value } of pairsIn(more)) all.set(name, value)
  const named = new Set(names ?? all.keys())
  return [...all].map(([name, value]) => ({
    name,
    value,
    ...(!named.has(name) && { inherited: 1 }),
  }))
}

/**
 * Versions up to 0.2.0 list the submitter's variables first. For a batch command, the first named
 * variable is the submission directory. Returns undefined if all variables are named.
 */
function namedByPosition({ environment, dialect, script }: Format1): string[] | undefined {
  if (dialect === undefined) return undefined
  const names = environment.map(({ name }) => name)
  const where = names.findIndex((name) =>
    /^(SLURM_SUBMIT_DIR|(PBS|SGE)_O_WORKDIR|LS_SUBCWD)$/.test(name),
  )
  const exportsAll =
    where >= 0 ||
    /^#(SBATCH\b.*--export\b.*\ball\b|(PBS|\$).*\s-V\b|BSUB\b.*-env\b.*\ball\b)/im.test(script)
  if (!exportsAll) return undefined
  return names.filter(
    (name, at) => (where >= 0 && at >= where) || /^(SLURM|PBS|LSB|SGE|GRIDNODE)_/.test(name),
  )
}

/** Separates a term such as `"platform: libc=2.28 module=gcc/9" != ""` from the rest of a requirement. */
export function splitRequirement(requirements: string): {
  readonly requirements: string
  readonly platform?: Platform
} {
  const found = /"platform: ([^"\\]*)" != ""/.exec(requirements)
  const platform = found && valid(platformShape, platformIn(found[1]!.split(' ')))
  if (!found || !platform) return { requirements }
  const before = requirements.slice(0, found.index)
  const after = requirements.slice(found.index + found[0].length)
  if (before.startsWith('(') && before.endsWith(') && ')) {
    return { platform, requirements: before.slice(1, -5) + after }
  }
  if (before === '(' && after.startsWith(') && ')) return { platform, requirements: after.slice(5) }
  return { platform, requirements: before + after === '' ? '' : requirements }
}

function platformIn(words: readonly string[]): unknown {
  const all = (key: string): string[] =>
    words.flatMap((word) => (word.startsWith(`${key}=`) ? word.slice(key.length + 1) : []))
  const some = (key: string): string[] | undefined => (all(key).length > 0 ? all(key) : undefined)
  const [software] = all('software')
  const selectors = all('nodes')
    .map((word) => /^(\w+):(.*)$/.exec(word) ?? [])
    .map(([, kind = '', value = '']) => ({
      kind,
      value: value.replaceAll('%20', ' ').replaceAll('%22', '"'),
    }))
    .filter(isValidSelector)
  return {
    arch: all('arch')[0],
    libc: all('libc')[0],
    distribution: all('distribution')[0],
    cpu_features: some('cpu'),
    programs: some('program'),
    modules: some('module'),
    shell_modules: some('loaded'),
    full_names: all('names')[0] === 'full' ? 1 : undefined,
    cvmfs: some('cvmfs'),
    software: software && (software === 'modules' ? software : 'system'),
    datasets: some('dataset'),
    stack: all('stack')[0],
    home_cpu: some('home_cpu'),
    home_gpus: some('home_gpu'),
    own_gpu: some('home_gpu') && all('own_gpu')[0],
    additions: some('additions') && 1,
    node_selectors: selectors.length > 0 ? selectors : undefined,
  }
}
