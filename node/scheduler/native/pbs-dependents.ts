// [NATIVE-10] Applies the outcome of a job that has left to the PBS jobs that depend on it.
//
// Invariant: `qalter` registers all of a job's conditions again, and the server deletes the job if one
// is rejected. Each condition is therefore checked first.

import { textAt, type PbsJob } from '../pbs/output.ts'
import type { NativeDialect, NativeShell, Parent } from './native-dialect.ts'
import { errorOf, ownerOf, status } from './pbs.ts'

interface Condition {
  readonly kind: string
  /** As PBS prints it: `12.head@head`, or the count of `on`. */
  readonly operand: string
  /** NaN unless the operand is a job of the same server. */
  readonly id: number
}

interface Queued {
  readonly id: number
  readonly name: string
  readonly user: string
  readonly conditions: readonly Condition[]
}

const idsPerCall = 500

/** The substate of a job that was deleted. */
const terminated = '91'

export const pbsDependents = {
  async unsafeDependent(shell, { id, user }, signal) {
    const [own] = await queued(shell, [id], signal)
    const links = own?.conditions.filter((one) => isBefore(one) || one.kind === 'runone') ?? []
    const children = await queued(shell, idsIn(links), signal)
    const live = links.filter(
      (one) => Number.isNaN(one.id) || children.some((child) => child.id === one.id),
    )
    const odd = live.find(({ kind }) => kind !== 'beforeok' && kind !== 'beforeany')
    if (odd)
      return {
        id: odd.operand.split('@')[0]!,
        why: `a run at another site cannot satisfy '${odd.kind.replace('before', 'after')}' in PBS`,
      }
    const next = children.flatMap(({ conditions }) => conditions.filter(isBefore))
    const foreign =
      live.find((one) => Number.isNaN(one.id))?.operand ??
      [...children, ...(await queued(shell, idsIn(next), signal))].find((one) => one.user !== user)
        ?.name
    if (foreign) return { id: foreign, why: 'it belongs to another user or server' }
    if (live.length === 0 || own!.name.includes('[')) return undefined
    const server = await shell.output(['qstat', '-B', '-f', '-F', 'json'], signal)
    return /"job_history_enable":\s*"?true/i.test(server)
      ? undefined
      : { id: children[0]!.name, why: 'PBS cannot release it without job_history_enable' }
  },
  async resolveDependents(shell, all, signal) {
    const parents = new Map(all.map((one) => [one.id, one]))
    const listed = (await queued(shell, [...parents.keys()], signal)).map(({ id }) => id)
    const records = await status(shell, ['-x'], all, signal)
    const isUnlinked =
      records.length === parents.size && !records.some(({ attributes }) => attributes.has('depend'))
    const held = isUnlinked
      ? ''
      : await shell.output(['qselect', '-u', all[0]!.user, '-s', 'H'], signal)
    const jobs = await queued(shell, (held.match(/^\d+/gm) ?? []).map(Number), signal)
    const notices: string[] = []
    for (const job of jobs) {
      const notice = await resolve(shell, job, { parents, listed }, signal)
      if (notice !== undefined) notices.push(`job ${job.name} ${notice}`)
    }
    // A later dependent would take a deleted job in the history for a successful one.
    const failed = all.filter(
      ({ id, unsuccessful }) => unsuccessful.length > 0 && !listed.includes(id),
    )
    for (const { id, attributes } of failed.length > 0
      ? await status(shell, ['-x'], failed, signal)
      : []) {
      if (textAt(attributes, 'substate') !== terminated) continue
      const error = await errorOf(shell, ['qdel', '-x', id], signal)
      if (error)
        notices.push(`job ${id} has not succeeded, but satisfies a later afterok: ${error}`)
    }
    return { notices, listed }
  },
} satisfies Partial<NativeDialect>

/** Returns a notice for the owner. `listed` are the parents that are still in the queue. */
async function resolve(
  shell: NativeShell,
  job: Queued,
  known: { readonly parents: ReadonlyMap<number, Parent>; readonly listed: readonly number[] },
  signal: AbortSignal,
): Promise<string | undefined> {
  const { parents, listed } = known
  const own = job.conditions.filter((one) => isAfter(one) && parents.has(one.id))
  const stuck = (why: string): string =>
    `still waits for job ${own[0]!.id}, which has run at another site: ${why}; delete it, or submit it again`
  const unmet = own.find(
    (one) => one.kind === (parents.get(one.id)!.unsuccessful.length > 0 ? 'afterok' : 'afternotok'),
  )
  if (unmet) {
    const error = await errorOf(shell, ['qdel', job.name], signal)
    return error
      ? stuck(error)
      : `was deleted, because ${unmet.kind}:${unmet.id} can never be satisfied`
  }
  const met = own.filter(({ id }) => !listed.includes(id))
  if (met.length === 0) return undefined
  const recorded = (await status(shell, ['-x'], met, signal)).map(({ id }) => Number.parseInt(id))
  const others = new Map(
    (await queued(shell, idsIn(job.conditions), signal)).map((one) => [one.id, one]),
  )
  const isAccepted = (one: Condition): boolean => {
    if (met.includes(one)) return one.kind !== 'afternotok' && recorded.includes(one.id)
    const other = others.get(one.id)
    if (isAfter(one)) return other !== undefined
    return (
      one.kind === 'on' ||
      (other?.user === job.user && other.conditions.some(({ id }) => id === job.id))
    )
  }
  const kept = job.conditions.filter(isAccepted)
  // `qalter` replaces the conditions of each kind that it is given, and cannot remove a kind.
  const isDropped = (one: Condition): boolean =>
    (met.includes(one) || (isBefore(one) && !Number.isNaN(one.id) && !others.has(one.id))) &&
    kept.some(({ kind }) => kind === one.kind)
  const unsafe = job.conditions.find((one) => !kept.includes(one) && !isDropped(one))
  const [current] = await queued(shell, [job.id], signal)
  if (!current) return undefined
  if (current.conditions.length < job.conditions.length)
    return resolve(shell, current, known, signal)
  if (unsafe) return stuck(`PBS would reject its condition ${unsafe.kind}:${unsafe.operand}`)
  // A job that is being submitted adds a `before`, so those are left alone where possible.
  const changed = kept.length < job.conditions.length ? kept : kept.filter(isAfter)
  const text = changed.map(({ kind, operand }) => `${kind}:${operand}`).join()
  const error = await errorOf(shell, ['qalter', '-W', `depend=${text}`, job.name], signal)
  return error && stuck(error)
}

function isAfter({ kind }: Condition): boolean {
  return kind.startsWith('after')
}

function isBefore({ kind }: Condition): boolean {
  return kind.startsWith('before')
}

function idsIn(conditions: readonly Condition[]): number[] {
  return [...new Set(conditions.map(({ id }) => id))].filter(Number.isSafeInteger)
}

async function queued(
  shell: NativeShell,
  ids: readonly number[],
  signal: AbortSignal,
): Promise<Queued[]> {
  const found: PbsJob[] = []
  for (let at = 0; at < ids.length; at += idsPerCall) {
    const some = ids.slice(at, at + idsPerCall).map((id) => ({ id }))
    found.push(...(await status(shell, [], some, signal)))
  }
  return found.map(({ id: name, attributes }) => ({
    id: Number.parseInt(name),
    name,
    user: ownerOf(textAt(attributes, 'Job_Owner') ?? ''),
    conditions: pbsConditions(textAt(attributes, 'depend') ?? '', name),
  }))
}

/** Parses the attribute `depend` of the job with this full ID. */
export function pbsConditions(depend: string, name: string): Condition[] {
  const serverOf = (job: string): string | undefined => job.split(/[.@\\:]/)[1]
  return depend.split(',').flatMap((part) => {
    const [kind = '', ...operands] = part.split(/(?<!\\):/)
    return operands.map((operand) => ({
      kind,
      operand,
      id: kind !== 'on' && serverOf(operand) === serverOf(name) ? Number.parseInt(operand) : NaN,
    }))
  })
}
