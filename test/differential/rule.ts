// Checks the rule for one case: the jobs that exit with 0 have left the files of some serial order,
// whatever their messages say, and the others have neither lost nor invented anything.

import { mkdtempSync } from 'node:fs'
import { basename, join } from 'node:path'
import { messageOf } from '../../node/system/failure.ts'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import { editedLine, editedMode, isConcurrent, operationsOf, type Case } from './case.ts'
import { openOracle, type Ending, type Oracle } from './oracle.ts'
import type { Bench } from './site.ts'
import { runThroughGridnode, type Observed } from './through-gridnode.ts'
import {
  contentsOf,
  differingPaths,
  entryText,
  isSame,
  removeTree,
  type Entry,
  type Tree,
} from './tree.ts'

/** The most serious first. README.md explains them. */
const violationKinds = [
  'error',
  'broken dependency',
  'deletion',
  'lost content',
  'invented content',
  'no serial order',
  'lost edit',
  'false alarm',
  'unreported',
  'not restored',
  'depends on names',
] as const

export interface Violation {
  readonly kind: (typeof violationKinds)[number]
  readonly detail: string
}

export interface Verdict extends Pick<
  Observed,
  'output' | 'endings' | 'repeats' | 'wasInterrupted'
> {
  readonly outcome: 'equal' | 'repeated' | 'rejected' | 'stopped' | 'failed'
  readonly violations: readonly Violation[]
}

const renamedRunsMax = 12
const copySuffix = /\.gridnode-\d[\w-]*/

export async function checkCase(shared: Bench, one: Case): Promise<Verdict> {
  const bench = { ...shared, directory: mkdtempSync(join(shared.directory, 'case-')) }
  try {
    return await judge(bench, one, await runThroughGridnode(bench, one))
  } catch (error) {
    const violations = [{ kind: 'error', detail: messageOf(error) }] as const
    return {
      outcome: 'failed',
      violations,
      output: '',
      endings: [],
      repeats: 0,
      wasInterrupted: false,
    }
  } finally {
    removeTree(bench.directory)
  }
}

/**
 * Checks two cases that differ only in their names, and that they get the same verdicts. Tasks finish
 * in any order, so a difference counts only if it lasts.
 */
export async function checkRenamed(
  bench: Bench,
  ...cases: readonly [Case, Case]
): Promise<{ readonly one: Case; readonly verdict: Verdict }> {
  const seen = [new Set<string>(), new Set<string>()] as const
  for (let run = 0; ; run++) {
    const one = cases[run % 2]!
    const verdict = await checkCase(bench, one)
    const endings = verdict.endings.map(({ job, kind }) => `${job} ${kind}`).toSorted()
    seen[run % 2]!.add(`${endings.join(', ')}, ${verdict.repeats} repeated`)
    if (verdict.outcome === 'failed' || !seen[0].isDisjointFrom(seen[1])) return { one, verdict }
    if (run + 1 < renamedRunsMax) continue
    const detail = seen.map((all) => [...all].join(' or ')).join('; renamed: ')
    const violations = [{ kind: 'depends on names', detail }] as const
    return { one, verdict: { ...verdict, outcome: 'failed', violations } }
  }
}

export async function judge(
  bench: Pick<Bench, 'shell' | 'directory'>,
  one: Case,
  observed: Observed,
): Promise<Verdict> {
  const { output, endings, repeats, wasInterrupted } = observed
  // An interrupted copy-back is no obstacle, because the next command completes it.
  const isUndisturbed =
    one.edits.length === 0 && !one.cleaner && operationsOf(one).every(({ obstacle }) => !obstacle)
  const allowed = endings.filter(({ job }) => !mustNotRun(one, endings, job))
  const violations = [
    ...checkDependencies(one, endings),
    ...(await checkFiles(
      one,
      observed,
      openOracle(bench, one, { endings: allowed, isUndisturbed }),
    )),
    ...checkEdits(observed, observed.after),
    ...(isUndisturbed ? falseAlarms(one, observed) : []),
    ...checkReruns(one, observed),
    ...checkEnds(one, observed),
    ...checkReports(observed),
    ...(await checkRestore(one, observed)),
  ].toSorted((a, b) => violationKinds.indexOf(a.kind) - violationKinds.indexOf(b.kind))
  const verdict = { violations, output, endings, repeats, wasInterrupted }
  if (violations.length > 0) return { ...verdict, outcome: 'failed' }
  if (endings.some(isRejected)) return { ...verdict, outcome: 'rejected' }
  if (endings.some(({ kind }) => kind === 'stopped')) return { ...verdict, outcome: 'stopped' }
  return { ...verdict, outcome: repeats > 0 ? 'repeated' : 'equal' }
}

export function isRejected({ kind }: Ending): boolean {
  return kind === 'invalid' || kind === 'not applied'
}

function mustNotRun({ jobs }: Case, endings: readonly Ending[], id: number): boolean {
  const { after } = jobs.find((job) => job.id === id)!
  return (
    after?.kind === 'afterok' &&
    endings.some(({ job, kind }) => job === after.job && kind !== 'completed')
  )
}

function checkDependencies(one: Case, endings: readonly Ending[]): Violation[] {
  return endings
    .filter(({ job, kind }) => mustNotRun(one, endings, job) && kind === 'completed')
    .map(({ job }) => ({ kind: 'broken dependency', detail: `job ${job} follows a failure` }))
}

/** Returns the violations for the serial order that has the fewest. */
async function checkFiles(one: Case, { after }: Observed, oracle: Oracle): Promise<Violation[]> {
  let fewest: Violation[] | undefined
  for await (const trees of oracle.serial()) {
    const violations = compare(one, after, trees)
    if (!fewest || violations.length < fewest.length) fewest = violations
    if (fewest.length === 0) break
  }
  let unknown = contentsOf(after)
  for await (const tree of oracle.partial()) {
    const known = new Set(contentsOf(tree))
    unknown = unknown.filter((content) => !known.has(content))
    if (unknown.length === 0) return fewest!
  }
  return [...fewest!, { kind: 'invented content', detail: JSON.stringify(unknown) }]
}

/** What all of `trees` have in common does not depend on a failed task, and so must be in `after`. */
function compare({ files }: Case, after: Tree, trees: readonly Tree[]): Violation[] {
  const expected = trees[0]!
  const wrong = differingPaths(expected, after).flatMap((path): Violation[] => {
    const isGone = !after.has(path) && trees.every((tree) => tree.has(path))
    const isCertain = trees.every((tree) => isSame(tree.get(path), expected.get(path)))
    if (copySuffix.test(path) || !(isGone || isCertain)) return []
    const [was, wanted, got] = [files, expected, after].map((tree) => entryText(tree.get(path)))
    const detail = `${JSON.stringify(path)}: was ${was}, expected ${wanted}, got ${got}`
    return [{ kind: isGone && files.has(path) ? 'deletion' : 'no serial order', detail }]
  })
  // A failed task may have replaced a file whose content it had copied to a path that did not return.
  const isReplaced = ([path, entry]: [string, Entry]): boolean =>
    after.has(path) &&
    !isSame(entry, after.get(path)) &&
    trees.some((tree) => isSame(tree.get(path), after.get(path)))
  const present = linesOf(after)
  const required = trees.map((tree) =>
    linesOf(new Map([...tree].filter((one) => !isReplaced(one)))),
  )
  const lost = [...required[0]!].filter(
    (line) => !present.has(line) && required.every((one) => one.has(line)),
  )
  return [...wrong, ...lost.map((detail): Violation => ({ kind: 'lost content', detail }))]
}

function linesOf(tree: Tree): Set<string> {
  return new Set(contentsOf(tree).flatMap((content) => content.split('\n').filter(Boolean)))
}

/** A serial order may overwrite an edit, but only a run that started after the edit may discard it. */
function checkEdits(
  { before, repeats, hasRunInPlace, hasLaterSnapshot }: Observed,
  tree: Tree,
): Violation[] {
  const hasEdit = (one: Tree): boolean => contentsOf(one).some((text) => text.includes(editedLine))
  const isLost =
    repeats === 0 && !hasRunInPlace && !hasLaterSnapshot && hasEdit(before) && !hasEdit(tree)
  return isLost ? [{ kind: 'lost edit', detail: 'no file has the edited line' }] : []
}

function falseAlarms(one: Case, { endings, repeats, after }: Observed): Violation[] {
  const cancelled = one.steps.filter(({ kind }) => kind === 'cancel' || kind === 'abandon')
  const outages = one.steps.filter(({ kind }) => kind === 'lose').length
  return [
    ...endings
      .filter(({ kind }) => kind !== 'completed' && kind !== 'own failure')
      .filter(
        ({ job }) => !mustNotRun(one, endings, job) && !cancelled.some((it) => it.job === job),
      )
      .map(({ job, kind }) => `job ${job} is ${kind}`),
    ...(repeats > outages ? [`${repeats} repeated runs`] : []),
    ...[...after.keys()].filter((path) => copySuffix.test(path)),
  ].map((detail) => ({ kind: 'false alarm', detail }))
}

/** A job that has a home runs there instead of failing, unless a part of its results is applied. */
function checkReruns({ mode, steps }: Case, { endings, wasInterrupted }: Observed): Violation[] {
  return (mode === 'home' && !wasInterrupted ? endings.filter(isRejected) : [])
    .filter(({ job }) => !steps.some((one) => one.job === job && one.kind === 'cancel'))
    .map(({ job }) => ({ kind: 'false alarm', detail: `job ${job} did not run again at its home` }))
}

function checkEnds({ runsToEnd }: Case, { endings }: Observed): Violation[] {
  const isStopped = runsToEnd && endings.some(({ kind }) => kind === 'stopped')
  return isStopped ? [{ kind: 'false alarm', detail: 'a task did not run to its end' }] : []
}

function checkReports({ after, output, endings }: Observed): Violation[] {
  const isShortened = / \d+ more\b/.test(output)
  return [
    ...(endings.some(isRejected) && !/^gridnode: /m.test(output) ? ['why a run was rejected'] : []),
    ...[...after.keys()].filter(
      (path) => !isShortened && !output.includes(copySuffix.exec(path)?.[0] ?? ''),
    ),
  ].map((detail) => ({ kind: 'unreported', detail }))
}

/** The copy of a long name is truncated, and has a hash of the whole name. */
function isCopyOf(path: string, copy: string): boolean {
  const [stem, mark] = [copy.replace(copySuffix, ''), `~${sha256Hex(basename(path)).slice(0, 8)}`]
  return path.startsWith(stem.endsWith(mark) ? stem.slice(0, -mark.length) : stem)
}

async function checkRestore(one: Case, observed: Observed): Promise<Violation[]> {
  const { before, after } = observed
  const copies = [...after].filter(([path]) => copySuffix.test(path))
  const hasCopy = (path: string, entry: Entry): boolean =>
    copies.some(([name, copy]) => isCopyOf(path, name) && isPreserved(entry, copy))
  const replaced = [...before].filter(
    ([path, entry]) => !isPreserved(entry, after.get(path)) && !hasCopy(path, entry),
  )
  // Restore has no defined order for concurrent jobs, and does not undo a run in place.
  if (replaced.length === 0 || isConcurrent(one) || observed.hasRunInPlace) return []
  // `before` then has results already.
  if (one.steps.some(({ kind }) => kind !== 'start')) return []
  const { tree, text } = await observed.restore()
  const violation = (path: string): Violation => ({
    kind: 'not restored',
    detail:
      `${JSON.stringify(path)}: was ${entryText(before.get(path))}, ` +
      `after restore ${entryText(tree.get(path))}\n${text}`,
  })
  return [
    ...checkEdits(observed, tree),
    ...replaced
      .filter(([path, entry]) => {
        // An earlier job may have appended to the entry or changed its mode.
        if (one.jobs.length > 1) return !isPreserved(entry, tree.get(path))
        // The spool has the mode with which the file was sent.
        const sent =
          entry.kind === 'file' && entry.mode === editedMode ? one.files.get(path) : entry
        return !isSame(entry, tree.get(path)) && !isSame(sent, tree.get(path))
      })
      .map(([path]) => violation(path)),
  ]
}

/** Neither appended lines nor a new mode destroy an entry. */
function isPreserved(entry: Entry, now: Entry | undefined): boolean {
  if (entry.kind === 'file') return now?.kind === 'file' && now.content.startsWith(entry.content)
  return entry.kind === 'link' ? isSame(entry, now) : now?.kind === 'directory'
}
