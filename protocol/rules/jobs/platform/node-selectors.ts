// Defines the node selectors that a site's scheduler receives with the site's own jobs
// [PLATFORM-6]. The parsers and the host apply the same checks, because a user can sign any job.
//
// Invariant: a valid selector cannot name another option, queue, reservation or account, and
// requests no cores, memory, GPUs or time.

import { oneOf, record, text } from '../../../base/shape.ts'

export interface NodeSelector {
  readonly kind: SelectorKind
  /** In the scheduler's syntax. */
  readonly value: string
}

type SelectorKind = keyof typeof kinds

const hostList = /^\w[\w.,[\]-]*$/
const name = /^[A-Za-z]\w[\w.-]*$/
/** In these resources, a number describes a node or its disk. In others it may be a consumable. */
const descriptive =
  /tmp|scratch|disk|swap|arch|model|type|host|^(os|h|a|p|sf|st|cpu|vnode|num_proc|m_socket|m_thread)$/
const granting = new RegExp(
  '^([hs]_|(q|qname|s|slots|c|calendar|[ae]oe|n?gpus?|num_gpus|gpu_card|gpu_dev|cuda|nvidia)$)|' +
    'excl|prio|urgen|qos|reserv|account|project',
)

/** `schedulers` has values of `scheduler.kind`. */
const kinds = {
  constraint: { schedulers: ['slurm'], accepts: expression(/^[\w([][\w.:=+*&|,()[\]-]*$/) },
  nodelist: { schedulers: ['slurm'], accepts: expression(hostList) },
  exclude: { schedulers: ['slurm'], accepts: expression(hostList) },
  /** The size of the local disk, which Slurm does not reserve. */
  tmp: { schedulers: ['slurm'], accepts: expression(/^\d+([KMGT]B?)?$/i) },
  /** A generic resource such as `nvme:500`. `mps` and `shard` are parts of a GPU. */
  gres: {
    schedulers: ['slurm'],
    accepts: expression(/^(?!gpu|mps|shard|mic\b|gres|help)[a-z][\w.-]*(:[\w.-]+){0,2}$/i),
  },
  /** A resource in a chunk of `select`. */
  chunk: { schedulers: ['pbs'], accepts: resource(/^[A-Za-z]\w*=\w[\w.-]*$/) },
  /** A PBS resource of the whole job. Most of these do not describe nodes. */
  resource: {
    schedulers: ['pbs', 'torque'],
    accepts: resource(/^(arch|host|vnode|feature|opsys|os|model|(cpu|node)_?type)=\w[\w.-]*$/),
  },
  /** The first word of `nodes`, in place of a count. */
  node: { schedulers: ['torque'], accepts: expression(name) },
  property: {
    schedulers: ['torque'],
    accepts: (value: string) => name.test(value) && !granting.test(value.toLowerCase()),
  },
  select: { schedulers: ['lsf'], accepts: expression(/^[\w(!][\w .'"=!<>&|()*/+-]*$/) },
  hosts: { schedulers: ['lsf'], accepts: expression(/^\w[\w .+-]*$/) },
  complex: {
    schedulers: ['grid-engine'],
    accepts: resource(/^[A-Za-z][\w.-]*=[\w.@*?|&!()[\]-]+$/),
  },
} as const

export const selectorsMax = 256
/** For the values of all selectors of a job together. */
export const selectorsLengthMax = 2_000

/** A document's selectors must also satisfy `isValidSelector`. */
export const nodeSelectorShape = record({
  kind: oneOf(...(Object.keys(kinds) as SelectorKind[])),
  value: text({ bytesMax: selectorsLengthMax }),
})

export function isValidSelector(selector: {
  readonly kind: string
  readonly value: string
}): selector is NodeSelector {
  const { kind, value } = selector
  if (!Object.hasOwn(kinds, kind) || value.length > selectorsLengthMax) return false
  return kinds[kind as SelectorKind].accepts(value)
}

/** @param scheduler a value of `scheduler.kind` */
export function appliesTo({ kind }: NodeSelector, scheduler: string): boolean {
  return kinds[kind].schedulers.some((one) => one === scheduler)
}

export function selectorValues(
  selectors: readonly NodeSelector[] | undefined,
  ...wanted: readonly SelectorKind[]
): string[] {
  return (selectors ?? []).filter(({ kind }) => wanted.includes(kind)).map(({ value }) => value)
}

/** Brackets must be balanced, so that a value cannot escape from a conjunction with the site's own. */
function expression(pattern: RegExp): (value: string) => boolean {
  return (value) => {
    const open: string[] = []
    for (const character of value) {
      if (character === '(' || character === '[') open.push(character === '(' ? ')' : ']')
      else if ((character === ')' || character === ']') && open.pop() !== character) return false
    }
    return open.length === 0 && pattern.test(value)
  }
}

function resource(pattern: RegExp): (text: string) => boolean {
  return (text) => {
    const [key = '', value = ''] = text.toLowerCase().split('=')
    const isAmount = /^([0-9.-]|inf)/.test(value)
    return pattern.test(text) && !granting.test(key) && (!isAmount || descriptive.test(key))
  }
}
