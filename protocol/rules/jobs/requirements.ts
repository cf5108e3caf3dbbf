// Compiles and evaluates expressions of jobs (CEL, the Common Expression Language) over what a site
// publishes, such as `cores_total >= 64 && "gcc" in software`. A requirement is true or false; a
// rank is a number, the larger the better. Only this file uses the library of the language. Texts
// are ordered as versions are: `kernel >= "2.6.5"`.
//
// Invariants: the same text over the same attributes gives the same answer at every node, in time
// bounded by the text's length. Hence integers only, no clock, no regular expressions (they can
// take for ever), no loops over lists, and a fixed set of names, checked when the text is
// compiled. Refusals in order of precedence: too_long [REQ-1], syntax [REQ-2], forbidden [REQ-3],
// type [REQ-4].

import { Environment } from '@marcbachmann/cel-js'
import { serialize } from '@marcbachmann/cel-js/serialize'
import { exceedsBytes } from '../../base/encoding.ts'
import { nearest } from '../../base/nearest.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { matchingGpuModel, offeredGpuModels, requiredGpuModel } from './gpu-model.ts'
import { compareVersions } from './version-order.ts'

/** A text, a number, a list of texts, or numbers by name. */
export type Attribute = string | number | readonly string[] | Readonly<Record<string, number>>
export type Attributes = Readonly<Record<string, Attribute>>

export interface AttributeKind {
  /** `texts` is a map from name to text: software["gcc"]; `integers` to a number. */
  readonly kind: 'integer' | 'text' | 'texts' | 'integers' | 'list'
  readonly help: string
  /** For a GLUE 2 name, the attribute that it stands for. */
  readonly synonymOf?: string
}

function glueSynonym(kind: AttributeKind['kind'], synonymOf: string): AttributeKind {
  return { kind, help: `GLUE 2 for ${synonymOf}`, synonymOf }
}

/** Every name that an expression may use, with its unit. */
export const requirementAttributes: Readonly<Record<string, AttributeKind>> = {
  site: { kind: 'text', help: "the site's name" },
  scheduler: { kind: 'text', help: 'its scheduler: embedded, slurm' },
  cores_total: { kind: 'integer', help: 'cores of the site' },
  cores_free: { kind: 'integer', help: 'cores free when the offer was made' },
  memory_mib_total: { kind: 'integer', help: 'memory of the site, in MiB' },
  memory_mib_free: { kind: 'integer', help: 'memory free when the offer was made, in MiB' },
  tasks_queued: { kind: 'integer', help: 'tasks that wait at the site' },
  tasks_running: { kind: 'integer', help: 'tasks that run at the site' },
  cores_per_task_max: { kind: 'integer', help: 'the most cores one task can have' },
  memory_mib_per_task_max: { kind: 'integer', help: 'the most memory one task can have, in MiB' },
  results_mib_max: { kind: 'integer', help: 'the most results one task can return, in MiB' },
  walltime_seconds_max: { kind: 'integer', help: 'the longest walltime, in seconds' },
  speed_permille: { kind: 'integer', help: 'speed of a core; 1000 = the reference core' },
  rate_task: { kind: 'integer', help: 'price of starting a task, in microcredits' },
  rate_core_hour: { kind: 'integer', help: 'price of a core-hour, in microcredits' },
  rate_gib_hour: { kind: 'integer', help: 'price of a GiB-hour, in microcredits' },
  factor_permille: { kind: 'integer', help: 'what it asks now; 1000 = its posted prices' },
  price_task: { kind: 'integer', help: 'what it asks of this job now for a start' },
  price_core_hour: { kind: 'integer', help: 'and for a core-hour, in microcredits' },
  price_gib_hour: { kind: 'integer', help: 'and for a GiB-hour' },
  price_gpu_hour: { kind: 'integer', help: 'and for an hour of a graphics processor' },
  os: { kind: 'text', help: 'operating system, such as linux' },
  os_version: { kind: 'text', help: 'its name and version, such as debian-12' },
  arch: { kind: 'text', help: 'architecture: x86_64, aarch64' },
  cpu_model: { kind: 'text', help: 'model of the processors' },
  interconnect: { kind: 'text', help: 'network between nodes, such as infiniband' },
  software: { kind: 'texts', help: 'versions: software["gcc"] >= "12.2"' },
  kernel: { kind: 'text', help: 'version of the kernel: kernel >= "5.10"' },
  gridnode_version: { kind: 'text', help: 'its gridnode: gridnode_version >= "0.2"' },
  gpu_model: { kind: 'text', help: 'the GPU model: gpu_model == "a100"' },
  gpus_total: { kind: 'integer', help: 'graphics processors of the site' },
  gpus_free: { kind: 'integer', help: 'of them free when the offer was made' },
  nodes_total: { kind: 'integer', help: 'nodes of the site' },
  licences: { kind: 'integers', help: 'as many as there are: licences["matlab"] >= 2' },
  queues: { kind: 'list', help: 'its queues: "long" in queues' },
  abilities: { kind: 'list', help: 'what it can do: "gpus" in abilities' },
  sandbox: { kind: 'text', help: 'what tasks run in: bubblewrap, none' },
  memory_kept_by: { kind: 'text', help: 'limits by cgroups, sampling, scheduler, none' },
  processes_per_task_max: { kind: 'integer', help: 'the most processes and threads of a task' },
  open_files_max: { kind: 'integer', help: 'the most files that a process has open' },
  file_mib_max: { kind: 'integer', help: 'the largest file, in MiB' },
  connectivity_out: { kind: 'text', help: 'if tasks reach the network: "true", "false"' },
  reputation_permille: {
    kind: 'integer',
    help: 'how it kept its word to us; 500: a stranger',
  },
  product_name: glueSynonym('text', 'scheduler'),
  total_logical_cpus: glueSynonym('integer', 'cores_total'),
  free_slots: glueSynonym('integer', 'cores_free'),
  waiting_jobs: glueSynonym('integer', 'tasks_queued'),
  running_jobs: glueSynonym('integer', 'tasks_running'),
  max_slots_per_job: glueSynonym('integer', 'cores_per_task_max'),
  max_main_memory: glueSynonym('integer', 'memory_mib_per_task_max'),
  max_wall_time: glueSynonym('integer', 'walltime_seconds_max'),
  platform: glueSynonym('text', 'arch'),
  os_family: glueSynonym('text', 'os'),
  network_info: glueSynonym('text', 'interconnect'),
}

/** Names of the GLUE 2 information model (GFD.147) that differ from ours. */
const synonyms: readonly (readonly [glue: string, own: string])[] = Object.entries(
  requirementAttributes,
).flatMap(([name, { synonymOf }]) => (synonymOf === undefined ? [] : [[name, synonymOf] as const]))

/** Values that GLUE 2 has for its names, and those of the own names. */
const glueValues: Readonly<Record<string, ReadonlyMap<unknown, string>>> = {
  platform: new Map([['amd64', 'x86_64']]),
  product_name: new Map([
    ['condor', 'htcondor'],
    ['fork', 'embedded'],
    ['openpbs', 'pbs'],
    ['sungridengine', 'grid-engine'],
  ]),
}

/** The attribute `software_gcc` of an offer is `software["gcc"]` in an expression. */
const textsPrefixes = Object.entries(requirementAttributes)
  .filter(([, attribute]) => attribute.kind === 'texts')
  .map(([name]) => ({ name, prefix: `${name}_` }))

export interface RequirementRefusal {
  readonly reason: 'too_long' | 'syntax' | 'forbidden' | 'type'
  /** The position in the text, in characters from 0. */
  readonly position: number
  readonly detail: string
}

export interface RequirementUnknown {
  /** `missing`: the site does not publish a needed value; `undefined`: it has no result. */
  readonly reason: 'missing' | 'undefined'
  readonly detail: string
}

/** Whether a site's attributes meet the requirement. A refusal counts as no. */
export type Requirement = (attributes: Attributes) => Outcome<boolean, RequirementUnknown>

/** The value of a site. Sites that do not publish what is needed come last. */
export type Rank = (attributes: Attributes) => Outcome<bigint, RequirementUnknown>

export const requirementBytesMax = 4_096

const celLimits = {
  maxAstNodes: 500,
  maxDepth: 50,
  maxListElements: 200,
  maxMapEntries: 0,
  maxCallArguments: 2,
}

const celTypes = {
  integer: 'int',
  text: 'string',
  texts: 'map<string, string>',
  integers: 'map<string, int>',
  list: 'list<string>',
} as const

const environment = makeEnvironment(celLimits)

/**
 * For the expression after its comparisons were replaced by calls of `ordered`, so it is larger.
 */
const evaluator = makeEnvironment({ ...celLimits, maxAstNodes: 5_000, maxDepth: 500 })
  .registerFunction('ordered(int, int): int', (a: bigint, b: bigint) =>
    a < b ? -1n : a > b ? 1n : 0n,
  )
  .registerFunction('ordered(string, string): int', (a: string, b: string) =>
    BigInt(Math.sign(compareVersions(a, b))),
  )
  .registerFunction('ordered(bool, bool): int', (a: boolean, b: boolean) =>
    BigInt(Number(a) - Number(b)),
  )

function makeEnvironment(limits: typeof celLimits): Environment {
  const made = new Environment({ limits })
  for (const [name, { kind }] of Object.entries(requirementAttributes)) {
    made.registerVariable(name, celTypes[kind])
  }
  return made
}

/** Compiles a requirement once, for many sites. */
export function compileRequirement(text: string): Outcome<Requirement, RequirementRefusal> {
  const compiled = compile(text, { type: 'bool', words: 'that is true or false' })
  if (!compiled.ok) return compiled
  const { ask } = compiled.value
  const model = requiredGpuModel(text)
  return ok((attributes) => {
    const value = ask(model === undefined ? attributes : forGpuModel(attributes, model))
    return value.ok ? ok(value.value === true) : value
  })
}

/** The attributes with `gpu_model` spelled as the job requests it, if the site has that model. */
function forGpuModel(attributes: Attributes, model: string): Attributes {
  const offered = offeredGpuModels(attributes)
  if (offered.length === 0) return attributes
  return { ...attributes, gpu_model: matchingGpuModel(model, offered) ? model : offered[0]! }
}

/** Compiles an expression that gives an integer. */
export function compileRank(text: string): Outcome<Rank, RequirementRefusal> {
  const compiled = compile(text, { type: 'int', words: 'that is a whole number' })
  if (!compiled.ok) return compiled
  const { ask } = compiled.value
  return ok((attributes) => {
    const value = ask(attributes)
    return value.ok ? ok(value.value as bigint) : value
  })
}

interface Compiled {
  readonly ask: (attributes: Attributes) => Outcome<unknown, RequirementUnknown>
}

function compile(
  text: string,
  wanted: { readonly type: 'bool' | 'int'; readonly words: string },
): Outcome<Compiled, RequirementRefusal> {
  if (exceedsBytes(text, requirementBytesMax)) {
    const detail = `expected at most ${requirementBytesMax} bytes`
    return refuse({ reason: 'too_long', position: requirementBytesMax, detail })
  }
  if (!text.isWellFormed()) {
    const position = [...text].findIndex((letter) => !letter.isWellFormed())
    return refuse({ reason: 'syntax', position, detail: 'half of a character stands here' })
  }
  let parsed: ReturnType<Environment['parse']>
  try {
    parsed = environment.parse(text)
  } catch (error) {
    return refuse({ reason: 'syntax', ...described(error, text) })
  }
  const forbidden = findForbidden(parsed.ast as unknown as Tree)
  if (forbidden) return refuse({ reason: 'forbidden', ...forbidden })
  const checked = parsed.check()
  if (!checked.valid) return refuse({ reason: 'type', ...described(checked.error, text) })
  if (checked.type !== wanted.type) {
    const detail = `expected an expression ${wanted.words}, this one gives ${checked.type}`
    return refuse({ reason: 'type', position: 0, detail })
  }
  let asked: ReturnType<Environment['parse']>
  try {
    asked = evaluator.parse(written(ordered(parsed.ast as unknown as Tree)))
  } catch (error) {
    return refuse({ reason: 'syntax', position: 0, detail: described(error, text).detail })
  }
  const ask: Compiled['ask'] = (attributes) => {
    try {
      return ok(asked(contextOf(attributes)))
    } catch (error) {
      const { code = '' } = error as { code?: string }
      const missing = code === 'unknown_variable' || code === 'no_such_key'
      const { detail } = described(error, text)
      return refuse({ reason: missing ? 'missing' : 'undefined', detail })
    }
  }
  return ok({ ask })
}

/**
 * The tree as text. Each operation has its own parentheses: those that the library would write are
 * too few, and the expression would mean something else.
 */
function written(tree: Tree): string {
  const args = tree.args as readonly Tree[]
  switch (tree.op) {
    case 'value':
      return writtenValue(tree)
    case 'id':
      return String(tree.args)
    case '!_':
      return `(!${written(tree.args as Tree)})`
    case '-_':
      return `(-${written(tree.args as Tree)})`
    case '?:':
      return `(${written(args[0]!)} ? ${written(args[1]!)} : ${written(args[2]!)})`
    case 'list':
      return `[${args.map(written).join(', ')}]`
    case '[]':
      return `${written(args[0]!)}[${written(args[1]!)}]`
    case '.':
      return `${written(args[0]!)}.${(tree.args as [Tree, string])[1]}`
    case 'call': {
      const [name, given] = tree.args as [string, readonly Tree[]]
      return `${name}(${given.map(written).join(', ')})`
    }
    case 'rcall': {
      const [name, receiver, given] = tree.args as [string, Tree, readonly Tree[]]
      return `${written(receiver)}.${name}(${given.map(written).join(', ')})`
    }
    default:
      return `(${written(args[0]!)} ${tree.op} ${written(args[1]!)})`
  }
}

/** The library writes a character beyond U+FFFF as two halves, which it cannot read again. */
function writtenValue(tree: Tree): string {
  const halves = /\\\\|\\u(d[89ab][0-9a-f]{2})\\u(d[c-f][0-9a-f]{2})/gi
  return serialize(tree as never).replace(halves, (all, high?: string, low?: string) => {
    if (high === undefined || low === undefined) return all
    const code =
      0x1_0000 + ((Number.parseInt(high, 16) & 0x3ff) << 10) + (Number.parseInt(low, 16) & 0x3ff)
    return `\\U${code.toString(16).padStart(8, '0')}`
  })
}

const comparisons = new Set(['<', '<=', '>', '>='])

/**
 * [REQ-5] Replaces `a < b` by `ordered(a, b) < 0`: the language itself compares texts by letters.
 * Beside names of GLUE 2 its values are replaced by ours.
 */
function ordered(tree: Tree): Tree {
  const args = orderedArgs(withOwnValues(tree))
  if (!comparisons.has(tree.op)) return { ...tree, args }
  const call = { ...tree, op: 'call', args: ['ordered', args] }
  return { ...tree, args: [call, { ...tree, op: 'value', args: 0n }] }
}

/** The operands of `platform == "amd64"`, `platform in ["amd64"]` and the like. */
function withOwnValues({ op, args }: Tree): unknown {
  if (op !== '==' && op !== '!=' && op !== 'in') return args
  const operands = args as readonly Tree[]
  const names = operands.flatMap((one) => (one.op === 'id' ? [one.args as string] : []))
  const name = names.find((one) => Object.hasOwn(glueValues, one))
  const values = name === undefined ? undefined : glueValues[name]
  if (!values) return args
  const own = (one: Tree): Tree => {
    if (one.op === 'list') return { ...one, args: (one.args as readonly Tree[]).map(own) }
    return one.op === 'value' ? { ...one, args: values.get(one.args) ?? one.args } : one
  }
  return operands.map(own)
}

function orderedArgs(args: unknown): unknown {
  if (Array.isArray(args)) return args.map(orderedArgs)
  return isTree(args) ? ordered(args) : args
}

/** The values that an expression can read. One of the wrong type counts as not published. */
function contextOf(attributes: Attributes): Record<string, unknown> {
  const context: Record<string, unknown> = {}
  for (const { name, prefix } of textsPrefixes) {
    const texts = Object.entries(attributes)
      .filter(([key, value]) => key.startsWith(prefix) && typeof value === 'string')
      .map(([key, value]) => [key.slice(prefix.length), value] as const)
    context[name] = new Map(texts)
  }
  for (const [name, { kind }] of Object.entries(requirementAttributes)) {
    const value = Object.hasOwn(attributes, name) ? attributes[name] : undefined
    if (kind === 'text' && typeof value === 'string') context[name] = value
    if (kind === 'integer' && Number.isSafeInteger(value)) context[name] = BigInt(value as number)
    if (kind === 'list' && Array.isArray(value)) context[name] = value
    if (kind === 'integers' && typeof value === 'object' && !Array.isArray(value)) {
      const numbers = Object.entries<unknown>(value).flatMap(([key, count]) =>
        typeof count === 'number' && Number.isSafeInteger(count)
          ? [[key, BigInt(count)] as const]
          : [],
      )
      context[name] = new Map(numbers)
    }
  }
  for (const [glue, own] of synonyms) if (own in context) context[glue] = context[own]
  return context
}

const valuesTold = 8

/** The values of a site for the names in an expression, such as `sandbox = none`. */
export function valuesNamed(text: string, attributes: Attributes): string {
  const own = new Map(synonyms)
  const told: string[] = []
  for (const name of new Set(text.match(/[a-z][a-z0-9_]*/g))) {
    const value =
      name === 'gpu_model'
        ? offeredGpuModels(attributes).join(' or ') || undefined
        : attributes[own.get(name) ?? name]
    const plain = typeof value === 'string' || typeof value === 'number'
    if (plain && Object.hasOwn(requirementAttributes, name)) told.push(`${name} = ${value}`)
  }
  return told.slice(0, valuesTold).join(', ')
}

/** The part of the library's syntax tree that is used here. */
interface Tree {
  readonly op: string
  readonly args: unknown
  readonly start: number
}

const operators = new Set([
  'value',
  'id',
  '!_',
  '-_',
  '==',
  '!=',
  '<',
  '<=',
  '>',
  '>=',
  '+',
  '-',
  '*',
  '/',
  '%',
  'in',
  '&&',
  '||',
  '?:',
  'list',
  '[]',
  '.',
  'call',
  'rcall',
])
const functions = new Set(['size', 'has', 'startsWith', 'endsWith', 'contains'])
const functionsText = 'size, has, startsWith, endsWith and contains'

/** The first operator, function or constant that is not allowed, in the order of the text. */
function findForbidden(tree: Tree): { position: number; detail: string } | undefined {
  const at = (detail: string): { position: number; detail: string } => ({
    position: tree.start,
    detail,
  })
  if (!operators.has(tree.op)) return at(`'${tree.op}' cannot be used here`)
  if (tree.op === 'value') {
    const kind = typeof tree.args
    if (kind === 'bigint' || kind === 'string' || kind === 'boolean') return undefined
    if (kind === 'number') return at(`expected an integer, got ${String(tree.args)}`)
    return at('expected an integer, a text, true or false')
  }
  if (tree.op === 'call' || tree.op === 'rcall') {
    const [name] = tree.args as readonly string[]
    if (!functions.has(name!)) {
      return at(`the function '${name}' cannot be used here; there are ${functionsText}`)
    }
  }
  for (const inner of treesIn(tree.args)) {
    const found = findForbidden(inner)
    if (found) return found
  }
  return undefined
}

function treesIn(args: unknown): Tree[] {
  if (Array.isArray(args)) return args.flatMap(treesIn)
  return isTree(args) ? [args] : []
}

function isTree(value: unknown): value is Tree {
  return typeof value === 'object' && value !== null && 'op' in value
}

function described(error: unknown, text: string): { position: number; detail: string } {
  const {
    summary,
    message = '',
    range,
    code,
  } = error as {
    summary?: string
    message?: string
    range?: { start: number }
    code?: string
  }
  const detail = summary ?? message.split('\n', 1)[0] ?? ''
  const position = Math.max(0, Math.min(range?.start ?? 0, text.length))
  if (code !== 'unknown_variable') return { position, detail }
  const name = detail.slice(detail.lastIndexOf(' ') + 1)
  if (Object.hasOwn(requirementAttributes, name)) {
    return { position, detail: `no ${name} is published` }
  }
  const near = nearest(name, Object.keys(requirementAttributes))
  return {
    position,
    detail: `unknown name '${name}'${near === undefined ? '' : `; did you mean ${near}?`}`,
  }
}
