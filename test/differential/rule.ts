// Checks the rule for one case: a job leaves the same files as under the plain scheduler, or its
// owner is notified, and the earlier files can be restored.

import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { messageOf } from '../../node/system/failure.ts'
import { editedLine, editedMode, failedOperations, operationsOf, type Case } from './case.ts'
import { openOracle, type Oracle } from './direct.ts'
import { names, statusLines, unreported } from './reports.ts'
import { notRunText, runThroughGridnode, type Bench, type Observed } from './through-gridnode.ts'
import {
  contentsOf,
  differingPaths,
  entryText,
  isSame,
  removeTree,
  type Entry,
  type Tree,
} from './tree.ts'

export interface Violation {
  /** README.md explains the kinds. */
  readonly kind:
    | 'error'
    | 'unfinished'
    | 'deletion'
    | 'invented content'
    | 'lost edit'
    | 'vanished write'
    | 'silent difference'
    | 'needless difference'
    | 'false alarm'
    | 'silent status'
    | 'not restored'
  readonly detail: string
}

export interface Verdict {
  readonly outcome: 'equal' | 'write refused' | 'reported' | 'failed'
  /** The most serious first. */
  readonly violations: readonly Violation[]
  readonly output: string
  readonly wasInterrupted: boolean
}

export async function checkCase(shared: Bench, one: Case): Promise<Verdict> {
  const bench = { ...shared, directory: mkdtempSync(join(shared.directory, 'case-')) }
  try {
    const observed = await runThroughGridnode(bench, one)
    const omitted = [
      ...failedOperations(observed.output),
      ...observed.jobsNotRun.flatMap((at) => one.jobs[at]!.operations.map(({ id }) => id)),
    ]
    return await judge(one, observed, await openOracle(bench, one, omitted))
  } catch (error) {
    const violations = [{ kind: 'error', detail: messageOf(error) }] as const
    return { outcome: 'failed', violations, output: '', wasInterrupted: false }
  } finally {
    removeTree(bench.directory)
  }
}

export async function judge(one: Case, observed: Observed, oracle: Oracle): Promise<Verdict> {
  const { before, after, output, unfinished, wasInterrupted } = observed
  const { expected } = oracle
  const violations: Violation[] = []
  const add = (kind: Violation['kind'], paths: readonly string[]): void => {
    for (const path of paths) {
      const [was, wanted, got] = [before, expected, after].map((tree) => entryText(tree.get(path)))
      violations.push({
        kind,
        detail: `${JSON.stringify(path)}: was ${was}, expected ${wanted}, got ${got}`,
      })
    }
  }
  const differing = await differences(one, observed, oracle)
  const inputsOf = (path: string): readonly string[] =>
    operationsOf(one).find(({ derives }) => derives?.path === path)?.derives?.inputs ?? []
  const isDoubted = (path: string, lines: readonly string[]): boolean =>
    lines.some(
      (line) =>
        line.includes('its results may be wrong') &&
        inputsOf(path).some((input) => names(line, { home: observed.home, path: input })),
    )
  const missingFrom = (lines: readonly string[]): string[] =>
    unreported(
      lines,
      { ...observed, expected },
      differing.filter((path) => !isDoubted(path, lines)),
    )
  const notes = output.split('\n').filter((line) => line.startsWith('gridnode: '))
  const silent = missingFrom(notes)
  const hasVanished = (path: string): boolean =>
    expected.get(path)?.kind === 'file' && !after.has(path) && !before.has(path)
  if (unfinished !== undefined) violations.push({ kind: 'unfinished', detail: unfinished })
  const alarm = notes.find((line) => line.includes('its results may be wrong'))
  if (alarm && mustBeEqual(one)) violations.push({ kind: 'false alarm', detail: alarm })
  add('deletion', await wronglyDeleted(observed, oracle, differing))
  add(
    'invented content',
    await invented(
      observed,
      oracle,
      differing.filter((path) => !isDoubted(path, notes)),
    ),
  )
  add('lost edit', lostEdits(one, observed, after))
  add('vanished write', silent.filter(hasVanished))
  add(
    'silent difference',
    silent.filter((path) => !hasVanished(path)),
  )
  if (silent.length === 0 && differing.length > 0) {
    if (mustBeEqual(one)) add('needless difference', differing)
    const status = await observed.status()
    const [path] = missingFrom(statusLines(status, notes))
    if (path) violations.push({ kind: 'silent status', detail: `${path} is not in:\n${status}` })
  }
  violations.push(...(await checkJobsNotRun(one, observed)), ...(await checkRestore(one, observed)))
  const verdict = { violations, output, wasInterrupted }
  if (violations.length > 0) return { ...verdict, outcome: 'failed' }
  if (differing.length + observed.jobsNotRun.length > 0) return { ...verdict, outcome: 'reported' }
  return { ...verdict, outcome: failedOperations(output).length > 0 ? 'write refused' : 'equal' }
}

/** The oracle omits these jobs, so that their message excuses no difference of another job. */
async function checkJobsNotRun(one: Case, observed: Observed): Promise<Violation[]> {
  if (observed.jobsNotRun.length === 0) return []
  if (mustBeEqual(one)) return [{ kind: 'needless difference', detail: notRunText }]
  const status = await observed.status()
  const isShown = status.replaceAll(/\s+/g, ' ').includes(notRunText)
  return isShown ? [] : [{ kind: 'silent status', detail: `${notRunText} is not in:\n${status}` }]
}

/** An interrupted copy-back is no reason for a difference, because the next command completes it. */
function mustBeEqual(one: Case): boolean {
  return (
    one.edits.length === 0 && !one.cleaner && operationsOf(one).every(({ obstacle }) => !obstacle)
  )
}

/** Returns the paths whose entries result from no order of the tasks and the local edits. */
async function differences(
  { edits }: Case,
  { after }: Observed,
  oracle: Oracle,
): Promise<string[]> {
  const isIn = (trees: readonly Tree[], path: string): boolean =>
    trees.some((tree) => isSame(tree.get(path), after.get(path)))
  const first = differingPaths(oracle.expected, after)
  const reordered = first.length > 0 ? await oracle.reordered() : []
  const paths = first.filter((path) => !isIn(reordered, path))
  if (paths.length === 0 || edits.length === 0) return paths
  // An edit need not follow a file that the job has moved.
  const [earlier, unedited] = [await oracle.editedEarlier(), await oracle.unedited()]
  const isEdited = (path: string): boolean => edits.some((edit) => edit.path === path)
  return paths.filter((path) => !isIn(earlier, path) && (isEdited(path) || !isIn(unedited, path)))
}

/** Returns the entries that are gone, although the job kept them or moved them to a missing file. */
async function wronglyDeleted(
  { before, after }: Observed,
  oracle: Oracle,
  differing: readonly string[],
): Promise<string[]> {
  const { expected } = oracle
  const earlier = differing.length > 0 ? await oracle.intermediate() : []
  const missing = contentsOf(new Map([...expected].filter(([path]) => differing.includes(path))))
  return [...before].flatMap(([path, entry]) => {
    if (after.has(path)) return []
    if (differing.includes(path)) return path
    if (entry.kind !== 'file' || entry.content === '') return []
    const hasIt = (content: string): boolean => content.includes(entry.content)
    // An earlier job has moved it to a file that did return, and a later job has overwritten that.
    const hasReturned = ([target, moved]: [string, Entry]): boolean =>
      moved.kind === 'file' &&
      hasIt(moved.content) &&
      after.has(target) &&
      !differing.includes(target)
    if (earlier.some((tree) => !tree.has(path) && [...tree].some(hasReturned))) return []
    return missing.some(hasIt) && !contentsOf(after).some(hasIt) ? path : []
  })
}

/** Returns the files, including conflict copies, with a content that no run produces. */
async function invented(
  { before, after }: Observed,
  oracle: Oracle,
  differing: readonly string[],
): Promise<string[]> {
  let paths = differing
  const isExplainedWith = (tree: Tree): boolean => {
    const contents = contentsOf(tree)
    paths = paths.filter((path) => {
      const entry = after.get(path)
      return entry?.kind === 'file' && !contents.includes(entry.content)
    })
    return paths.length === 0
  }
  if (isExplainedWith(before) || isExplainedWith(oracle.expected)) return []
  for await (const tree of oracle.partial()) if (isExplainedWith(tree)) break
  return [...paths]
}

/** A job may recreate a file that the owner has deleted, and replace one whose mode was changed. */
function lostEdits({ edits, files }: Case, { before }: Observed, tree: Tree): string[] {
  return edits.flatMap(({ kind, path }) => {
    const [sent, edited, now] = [files.get(path), before.get(path), tree.get(path)]
    if (isSame(sent, edited) || isSame(edited, now)) return []
    if (kind === 'delete' || kind === 'chmod') return isSame(sent, now) ? path : []
    return now?.kind === 'file' && now.content.includes(editedLine) ? [] : path
  })
}

async function checkRestore(one: Case, observed: Observed): Promise<Violation[]> {
  const { before, after } = observed
  const replaced = [...before].filter(([path, entry]) => !isPreserved(entry, after.get(path)))
  if (replaced.length === 0) return []
  const { tree, text } = await observed.restore()
  const violation = (kind: Violation['kind'], path: string): Violation => ({
    kind,
    detail:
      `${JSON.stringify(path)}: was ${entryText(before.get(path))}, ` +
      `after restore ${entryText(tree.get(path))}\n${text}`,
  })
  // Restore renames a later version that is in its way, and prints the new name.
  const isSetAside = [...tree].some(
    ([path, entry]) =>
      !after.has(path) &&
      text.includes(path) &&
      entry.kind === 'file' &&
      entry.content.includes(editedLine),
  )
  const written = {
    ...one,
    edits: one.edits.filter(({ kind }) => kind !== 'delete' && kind !== 'chmod'),
  }
  return [
    ...(isSetAside ? [] : lostEdits(written, observed, tree)).map((path) =>
      violation('lost edit', path),
    ),
    ...replaced
      .filter(([path, entry]) => {
        // An earlier job may have appended to the entry or changed its mode.
        if (one.jobs.length > 1) return !isPreserved(entry, tree.get(path))
        // The spool has the mode with which the file was sent.
        const sent =
          entry.kind === 'file' && entry.mode === editedMode ? one.files.get(path) : entry
        return !isSame(entry, tree.get(path)) && !isSame(sent, tree.get(path))
      })
      .map(([path]) => violation('not restored', path)),
  ]
}

/** Neither appended lines nor a new mode destroy an entry. */
function isPreserved(entry: Entry, now: Entry | undefined): boolean {
  if (entry.kind === 'file') return now?.kind === 'file' && now.content.startsWith(entry.content)
  return entry.kind === 'link' ? isSame(entry, now) : now?.kind === 'directory'
}
