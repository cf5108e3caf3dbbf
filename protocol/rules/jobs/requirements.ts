// Compiles and evaluates job expressions in CEL (Common Expression Language) over a site's
// published attributes, such as `cores_total >= 64 && "gcc" in software`. A requirement is a
// boolean; a rank is an integer, where higher is better. Only this file uses the CEL library.
// Strings are compared as versions: `kernel >= "2.6.5"`.
//
// Invariants: an expression yields the same result for the same attributes at every site, in time
// bounded by its length. Hence there are only integers, no clock, no regular expressions (which can
// take unbounded time), no loops over lists, and a fixed set of names, checked at compile time.
// Refusals in order of precedence: too_long [REQ-1], syntax [REQ-2], forbidden [REQ-3], type
// [REQ-4].

import { Environment } from '@marcbachmann/cel-js'
import { serialize } from '@marcbachmann/cel-js/serialize'
import { exceedsBytes } from '../../base/encoding.ts'
import { nearest } from '../../base/nearest.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { attributeName } from '../../base/standard-names.ts'
import { matchingGpuModel, offeredGpuModels, requiredGpuModel } from './gpu-model.ts'
import {
  glueSynonym,
  renamed,
  synonymValues,
  type AttributeKind,
} from './platform/attribute-synonyms.ts'
import { compareVersions } from './platform/version-order.ts'

/** A string, a number, a list of strings, or a map. */
export type Attribute =
  | string
  | number
  | readonly string[]
  | Readonly<Record<string, number | string>>
export type Attributes = Readonly<Record<string, Attribute>>

/** Every name that an expression may use, with its unit. */
export const requirementAttributes: Readonly<Record<string, AttributeKind>> = {
  site: { kind: 'text', help: 'site name' },
  scheduler: { kind: 'text', help: 'scheduler type, such as slurm' },
  cores_total: { kind: 'integer', help: 'total cores' },
  cores_free: { kind: 'integer', help: 'free cores at the time of the offer' },
  memory_mib_total: { kind: 'integer', help: 'total memory, in MiB' },
  memory_mib_free: { kind: 'integer', help: 'free memory at the time of the offer, in MiB' },
  tasks_queued: { kind: 'integer', help: 'number of queued tasks' },
  tasks_running: { kind: 'integer', help: 'number of running tasks' },
  cores_per_task_max: { kind: 'integer', help: 'maximum cores per task' },
  memory_mib_per_task_max: { kind: 'integer', help: 'maximum memory per task, in MiB' },
  results_mib_max: { kind: 'integer', help: "maximum size of a task's results, in MiB" },
  walltime_seconds_max: { kind: 'integer', help: 'maximum walltime, in seconds' },
  speed_permille: { kind: 'integer', help: 'core speed; 1000 = the reference core' },
  rate_task: { kind: 'integer', help: 'posted price per task, in microcredits' },
  rate_core_hour: { kind: 'integer', help: 'posted price per core-hour, in microcredits' },
  rate_gib_hour: { kind: 'integer', help: 'posted price per GiB-hour, in microcredits' },
  factor_permille: { kind: 'integer', help: 'current price factor; 1000 = posted prices' },
  price_task: { kind: 'integer', help: 'current price per task, in microcredits' },
  price_core_hour: { kind: 'integer', help: 'current price per core-hour for this job' },
  price_gib_hour: { kind: 'integer', help: 'current price per GiB-hour for this job' },
  price_gpu_hour: { kind: 'integer', help: 'current price per GPU-hour for this job' },
  os: { kind: 'text', help: 'operating system, such as linux' },
  os_version: { kind: 'text', help: 'OS name and version, such as debian-12' },
  arch: { kind: 'text', help: 'architecture: x86_64, aarch64' },
  cpu_model: { kind: 'text', help: 'CPU model' },
  cpu_features: { kind: 'list', help: 'instruction sets: "avx2" in cpu_features' },
  libc: { kind: 'text', help: 'glibc version: libc >= "2.28"' },
  distribution: { kind: 'text', help: 'distribution and major version, as in rhel-8' },
  programs: { kind: 'list', help: 'common programs: "Rscript" in programs' },
  interconnect: { kind: 'text', help: 'network between nodes, such as infiniband' },
  software: { kind: 'texts', help: 'versions: software["gcc"] >= "12.2"' },
  datasets: { kind: 'texts', help: 'versions: datasets["genomes"] >= "2026"' },
  kernel: { kind: 'text', help: 'kernel version: kernel >= "5.10"' },
  gridnode_version: { kind: 'text', help: 'daemon version: gridnode_version >= "0.2"' },
  gpu_model: { kind: 'text', help: 'GPU model: gpu_model == "a100"' },
  gpus_total: { kind: 'integer', help: 'total GPUs' },
  gpus_free: { kind: 'integer', help: 'free GPUs at the time of the offer' },
  nodes_total: { kind: 'integer', help: 'total nodes' },
  ...renamed('licences', 'integers', 'license counts: licenses["matlab"] >= 2'),
  queues: { kind: 'list', help: 'queue names: "long" in queues' },
  ...renamed('abilities', 'list', 'supported features: "gpus" in capabilities'),
  sandbox: { kind: 'text', help: 'task sandbox: bubblewrap, pod, none' },
  guest_network: { kind: 'text', help: 'private, or shared with the node' },
  ...renamed('memory_kept_by', 'text', 'cgroups, sampling, scheduler or none'),
  processes_per_task_max: { kind: 'integer', help: 'maximum processes and threads per task' },
  open_files_max: { kind: 'integer', help: 'maximum open files per process' },
  file_mib_max: { kind: 'integer', help: 'maximum file size, in MiB' },
  connectivity_out: { kind: 'text', help: 'outbound network access: "true", "false"' },
  reputation_permille: {
    kind: 'integer',
    help: 'observed reliability; 500 = no history',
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

/** Aliases from the GLUE 2 information model (GFD.147), and renamed attributes. */
const synonyms: readonly (readonly [synonym: string, own: string])[] = Object.entries(
  requirementAttributes,
).flatMap(([name, { synonymOf }]) => (synonymOf === undefined ? [] : [[name, synonymOf] as const]))

/** The attribute `software_gcc` of an offer is `software["gcc"]` in an expression. */
const textsPrefixes = Object.entries(requirementAttributes)
  .filter(([name, attribute]) => attribute.kind === 'texts' && name !== 'datasets')
  .map(([name]) => ({ name, prefix: `${name}_` }))

interface RequirementRefusal {
  readonly reason: 'too_long' | 'syntax' | 'forbidden' | 'type'
  /** Zero-based character offset in the expression. */
  readonly position: number
  readonly detail: string
}

interface RequirementUnknown {
  /** `missing`: the site does not publish a required value; `undefined`: evaluation failed. */
  readonly reason: 'missing' | 'undefined'
  readonly detail: string
}

/** Checks whether a site's attributes meet the requirement. A refusal is treated as false. */
export type Requirement = (attributes: Attributes) => Outcome<boolean, RequirementUnknown>

/** Computes the rank of a site. Sites that do not publish a required value rank last. */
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

const environment = createEnvironment(celLimits)

/** Evaluates the rewritten expression, which is larger because comparisons call `ordered`. */
const evaluator = createEnvironment({ ...celLimits, maxAstNodes: 5_000, maxDepth: 500 })
  .registerFunction('ordered(int, int): int', (a: bigint, b: bigint) =>
    a < b ? -1n : a > b ? 1n : 0n,
  )
  .registerFunction('ordered(string, string): int', (a: string, b: string) =>
    BigInt(Math.sign(compareVersions(a, b))),
  )
  .registerFunction('ordered(bool, bool): int', (a: boolean, b: boolean) =>
    BigInt(Number(a) - Number(b)),
  )

function createEnvironment(limits: typeof celLimits): Environment {
  const result = new Environment({ limits })
  for (const [name, { kind }] of Object.entries(requirementAttributes)) {
    result.registerVariable(name, celTypes[kind])
  }
  return result
}

/** Compiles a requirement, which can then be evaluated for many sites. */
export function compileRequirement(text: string): Outcome<Requirement, RequirementRefusal> {
  const compiled = compile(text, { type: 'bool', description: 'of type bool' })
  if (!compiled.ok) return compiled
  const { evaluate } = compiled.value
  const model = requiredGpuModel(text)
  return ok((attributes) => {
    const value = evaluate(model === undefined ? attributes : forGpuModel(attributes, model))
    return value.ok ? ok(value.value === true) : value
  })
}

/** Sets `gpu_model` to the job's spelling of the model, if the site has that model. */
function forGpuModel(attributes: Attributes, model: string): Attributes {
  const offered = offeredGpuModels(attributes)
  if (offered.length === 0) return attributes
  return { ...attributes, gpu_model: matchingGpuModel(model, offered) ? model : offered[0]! }
}

/** Compiles a rank, an expression that yields an integer. */
export function compileRank(text: string): Outcome<Rank, RequirementRefusal> {
  const compiled = compile(text, { type: 'int', description: 'of type int' })
  if (!compiled.ok) return compiled
  const { evaluate } = compiled.value
  return ok((attributes) => {
    const value = evaluate(attributes)
    return value.ok ? ok(value.value as bigint) : value
  })
}

interface Compiled {
  readonly evaluate: (attributes: Attributes) => Outcome<unknown, RequirementUnknown>
}

function compile(
  text: string,
  expected: { readonly type: 'bool' | 'int'; readonly description: string },
): Outcome<Compiled, RequirementRefusal> {
  if (exceedsBytes(text, requirementBytesMax)) {
    const detail = `expected at most ${requirementBytesMax} bytes`
    return refuse({ reason: 'too_long', position: requirementBytesMax, detail })
  }
  if (!text.isWellFormed()) {
    const position = [...text].findIndex((letter) => !letter.isWellFormed())
    return refuse({ reason: 'syntax', position, detail: 'invalid Unicode character' })
  }
  let parsed: ReturnType<Environment['parse']>
  try {
    parsed = environment.parse(text)
  } catch (error) {
    return refuse({ reason: 'syntax', ...describeError(error, text) })
  }
  const forbidden = findForbidden(parsed.ast as unknown as Tree)
  if (forbidden) return refuse({ reason: 'forbidden', ...forbidden })
  const checked = parsed.check()
  if (!checked.valid) return refuse({ reason: 'type', ...describeError(checked.error, text) })
  if (checked.type !== expected.type) {
    const detail = `expected an expression ${expected.description}, got ${checked.type}`
    return refuse({ reason: 'type', position: 0, detail })
  }
  let program: ReturnType<Environment['parse']>
  try {
    program = evaluator.parse(serializeTree(ordered(parsed.ast as unknown as Tree)))
  } catch (error) {
    return refuse({ reason: 'syntax', position: 0, detail: describeError(error, text).detail })
  }
  const evaluate: Compiled['evaluate'] = (attributes) => {
    try {
      return ok(program(contextOf(attributes)))
    } catch (error) {
      const { code = '' } = error as { code?: string }
      const missing = code === 'unknown_variable' || code === 'no_such_key'
      const { detail } = describeError(error, text)
      return refuse({ reason: missing ? 'missing' : 'undefined', detail })
    }
  }
  return ok({ evaluate })
}

/**
 * Serializes a syntax tree with full parentheses. The library's serializer omits some that are
 * required, which changes the meaning of the expression.
 */
function serializeTree(tree: Tree): string {
  const args = tree.args as readonly Tree[]
  switch (tree.op) {
    case 'value':
      return serializeValue(tree)
    case 'id':
      return String(tree.args)
    case '!_':
      return `(!${serializeTree(tree.args as Tree)})`
    case '-_':
      return `(-${serializeTree(tree.args as Tree)})`
    case '?:':
      return `(${serializeTree(args[0]!)} ? ${serializeTree(args[1]!)} : ${serializeTree(args[2]!)})`
    case 'list':
      return `[${args.map(serializeTree).join(', ')}]`
    case '[]':
      return `${serializeTree(args[0]!)}[${serializeTree(args[1]!)}]`
    case '.':
      return `${serializeTree(args[0]!)}.${(tree.args as [Tree, string])[1]}`
    case 'call': {
      const [name, given] = tree.args as [string, readonly Tree[]]
      return `${name}(${given.map(serializeTree).join(', ')})`
    }
    case 'rcall': {
      const [name, receiver, given] = tree.args as [string, Tree, readonly Tree[]]
      return `${serializeTree(receiver)}.${name}(${given.map(serializeTree).join(', ')})`
    }
    default:
      return `(${serializeTree(args[0]!)} ${tree.op} ${serializeTree(args[1]!)})`
  }
}

/**
 * Serializes a literal. The library writes characters beyond U+FFFF as surrogate pairs, which it
 * cannot parse back.
 */
function serializeValue(tree: Tree): string {
  const surrogatePair = /\\\\|\\u(d[89ab][0-9a-f]{2})\\u(d[c-f][0-9a-f]{2})/gi
  return serialize(tree as never).replace(surrogatePair, (all, high?: string, low?: string) => {
    if (high === undefined || low === undefined) return all
    const code =
      0x1_0000 + ((Number.parseInt(high, 16) & 0x3ff) << 10) + (Number.parseInt(low, 16) & 0x3ff)
    return `\\U${code.toString(16).padStart(8, '0')}`
  })
}

const comparisons = new Set(['<', '<=', '>', '>='])

/**
 * [REQ-5] Rewrites `a < b` as `ordered(a, b) < 0`, because CEL compares strings lexically. Also
 * translates GLUE 2 values that are compared with GLUE 2 names.
 */
function ordered(tree: Tree): Tree {
  const args = orderedArgs(withOwnValues(tree))
  if (!comparisons.has(tree.op)) return { ...tree, args }
  const call = { ...tree, op: 'call', args: ['ordered', args] }
  return { ...tree, args: [call, { ...tree, op: 'value', args: 0n }] }
}

/** Translates the operands of `platform == "amd64"`, `platform in ["amd64"]` and similar. */
function withOwnValues({ op, args }: Tree): unknown {
  if (op !== '==' && op !== '!=' && op !== 'in') return args
  const operands = args as readonly Tree[]
  const names = operands.flatMap((one) => (one.op === 'id' ? [one.args as string] : []))
  const name = names.find((one) => Object.hasOwn(synonymValues, one))
  const values = name === undefined ? undefined : synonymValues[name]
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

/** Builds the evaluation context. A value of the wrong type is treated as unpublished. */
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
  const { datasets = {} } = attributes
  if (typeof datasets === 'object') context['datasets'] = new Map(Object.entries(datasets))
  for (const [synonym, own] of synonyms) if (own in context) context[synonym] = context[own]
  return context
}

const valuesShownMax = 8

/** Formats a site's values for the names in an expression, such as `sandbox = none`. */
export function valuesNamed(text: string, attributes: Attributes): string {
  const own = new Map(synonyms)
  const shown: string[] = []
  for (const name of new Set(text.match(/[a-z][a-z0-9_]*/g))) {
    const value =
      name === 'gpu_model'
        ? offeredGpuModels(attributes).join(' or ') || undefined
        : attributes[own.get(name) ?? name]
    const plain = typeof value === 'string' || typeof value === 'number'
    if (plain && Object.hasOwn(requirementAttributes, name)) shown.push(`${name} = ${value}`)
  }
  const { datasets } = attributes
  for (const [name, version] of Object.entries(typeof datasets === 'object' ? datasets : {})) {
    if (text.includes(`datasets["${name}"]`)) shown.push(`datasets["${name}"] = "${version}"`)
  }
  return shown.slice(0, valuesShownMax).join(', ')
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

/** Finds the first forbidden operator, function or constant, in source order. */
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
    return at('expected an integer, a string, true or false')
  }
  if (tree.op === 'call' || tree.op === 'rcall') {
    const [name] = tree.args as readonly string[]
    if (!functions.has(name!)) {
      return at(`function '${name}' is not supported; available functions: ${functionsText}`)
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

function describeError(error: unknown, text: string): { position: number; detail: string } {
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
    return { position, detail: `the site does not publish ${name}` }
  }
  const near = nearest(name, Object.keys(requirementAttributes).map(attributeName))
  return {
    position,
    detail: `unknown name '${name}'${near === undefined ? '' : `; did you mean ${near}?`}`,
  }
}
