// [VAR-14] Judges whether a run may have used a variable that was withheld from it, and remembers
// such variables for the next jobs of its script.

import type { FileUses } from '../../../../protocol/rules/jobs/data/file-uses.ts'
import type { Dialect } from '../../../../protocol/rules/jobs/job.ts'
import {
  absolutePathOf,
  systemDirectories,
  treePathOf,
} from '../../../../protocol/rules/jobs/roots.ts'
import type { Context } from '../../../base/command.ts'
import { openTable, readEntry } from '../../../base/state-table.ts'
import { attempt, statusOf } from '../../../submit/local-paths.ts'
import { toilVariables } from '../../../submit/secrets/worker-files.ts'
import { isHarmless } from '../../../submit/share/harmless-paths.ts'
import { isUnder } from '../../../submit/share/share-draft.ts'
import { layoutOf } from '../../../submit/share/share.ts'
import { entriesOf } from '../../../submit/software/file-lookup.ts'
import type { BatchTask } from '../../write-streams.ts'
import { hasDeleted, type Verdict } from '../validation/verdict.ts'
import { mentionedInFile } from '../variables/mentions.ts'
import { mentionedInSystem } from '../variables/software-mentions.ts'
import type { Withheld } from '../variables/withheld.ts'
import { scriptsMax } from './memory.ts'
import type { SentJob } from './task-view.ts'

/** A run that has ended also has `row`. */
type Run = SentJob & Partial<Pick<BatchTask, 'row' | 'task'>>

const tableName = 'needed-variables'

export function neededVariables(context: Context, key: string): readonly string[] {
  return readEntry<string[]>(context, tableName, key) ?? []
}

export function variableAdvice(name: string, dialect: Dialect | undefined): string {
  const waiver = `if the job does not need it, make 'unset ${name}' its first command`
  return `${sendingAdvice(name, dialect)}; ${waiver}`
}

function sendingAdvice(name: string, dialect: Dialect | undefined): string {
  const lines = {
    slurm: `#SBATCH --export=ALL,${name}`,
    pbs: `#PBS -v ${name}`,
    torque: `#PBS -v ${name}`,
    grid_engine: `#$ -v ${name}`,
    lsf: `#BSUB -env "all, ${name}"`,
  }
  return `to send it, add '${dialect ? lines[dialect] : `#GRID --env ${name}`}'`
}

/** Returns a verdict if a file that the run has opened mentions a withheld variable, or may do so. */
export function withheldVerdict(
  context: Context,
  uses: FileUses,
  job: Run,
  shown = (path: string): string => path,
): Verdict | undefined {
  const { withheld } = job.record.snapshot ?? {}
  if (!withheld) return undefined
  const verdict = (text: string): Verdict => ({ code: 'withheld', text, isTransient: true })
  const { temporary } = withheld
  const used = temporary && temporaryUse(uses, job, temporary, shown)
  if (used) {
    const lack = `lacked your TMPDIR, ${shown(temporary)}, and ${used}`
    return { code: 'withheld', text: `${lack}; to send it, export TMPDIR in the script` }
  }
  const found = new Map<string, string>()
  const added = addedNames(job, withheld)
  let unreadable: string | undefined
  for (const path of uses.paths.filter((one) => uses.has(one, 'opened'))) {
    // [SUPPLY-10] It lists every variable, used or not.
    if (path.endsWith(toilVariables)) continue
    try {
      const [lacked] = exactMentionsOf(context, path, added)
      if (lacked !== undefined) {
        const text =
          `lacked the variable ${lacked}, which ${shown(path)} mentions and this cluster sets ` +
          `when a job starts; to let the job run elsewhere, export ${lacked} in the script`
        return { code: 'withheld', text }
      }
      for (const name of mentionsOf(context, path, job, withheld)) found.getOrInsert(name, path)
    } catch (error) {
      // The task has created a file that is absent here, or the host has its own.
      const isAbsent = /^ENO(ENT|TDIR)$/.test((error as NodeJS.ErrnoException).code ?? '')
      if (!isAbsent || (wasSent(path, job) && !withheld.searched.includes(path)))
        unreadable ??= path
    }
  }
  if (found.size === 0) {
    const text = `may have lacked a variable: ${shown(unreadable ?? '')} cannot be searched for it`
    return unreadable === undefined ? undefined : verdict(text)
  }
  // A host's record must not select variables through a file that it was not given.
  const needed = [...found].flatMap(([name, path]) =>
    wasSent(path, job) || systemDirectories.test(path) ? name : [],
  )
  const all = new Set([...neededVariables(context, withheld.key), ...needed])
  openTable(context, tableName, scriptsMax).put(withheld.key, [...all])
  const name = withheld.secrets.find((one) => found.has(one)) ?? found.keys().next().value!
  const advice = withheld.secrets.includes(name)
    ? variableAdvice(name, withheld.dialect)
    : needed.includes(name)
      ? 'the next job of this script gets it'
      : sendingAdvice(name, withheld.dialect)
  return verdict(
    `lacked the variable ${name}, which ${shown(found.get(name)!)} mentions; ${advice}`,
  )
}

/** Every library mentions TMPDIR, but where it puts a file that it removes again does not matter. */
function temporaryUse(uses: FileUses, job: Run, shared: string, shown: (path: string) => string) {
  const { record, row } = job
  const isOwn = (path: string): boolean => treePathOf(layoutOf(record), path) !== undefined
  // A sandbox may use /tmp as the home directory too, whose hidden files are judged as such.
  const isLeft = (path: string): boolean =>
    uses.has(path, 'written', 'appended') &&
    !hasDeleted(uses, path) &&
    !(isOwn(path) || systemDirectories.test(path) || path.startsWith('/tmp/.')) &&
    !isHarmless(path, job.rules.home)
  const left = row && uses.paths.find(isLeft)
  if (left) return `left the file ${shown(left)} at the host`
  // The host's directory may have any depth, so each end of a path may be the name in it.
  const endsOf = (path: string): string[] =>
    Array.from(path.matchAll(/\//g), ({ index }) => shared + path.slice(index))
  const sought = uses.paths
    .filter((path) => uses.has(path, 'missing') && !isOwn(path) && !systemDirectories.test(path))
    .filter((path) => !isUnder(path, [job.rules.home, ...(record.covered ?? [])]))
    .flatMap(endsOf)
    .concat(uses.has('/tmp', 'listed', 'globbed') ? entriesOf(shared) : [])
    .find((path) => statusOf(path))
  if (sought) return `did not find ${shown(sought)}`
  const reader = uses.paths
    .filter(
      (path) => uses.has(path, 'opened') && isOwn(path) && !isUnder(path, record.covered ?? []),
    )
    .find((path) => attempt(() => mentionedInFile(path, ['TMPDIR'], { isExact: true }))?.length)
  return reader && `${shown(reader)} mentions that variable`
}

function addedNames({ row, task }: Run, { added }: Withheld): readonly string[] {
  const host = row?.taskRows.find((one) => one.task === task)?.site
  return added && row && host !== added.site ? added.names : []
}

/** The next job lacks these too, so a word such as "scratch" must not count. */
function exactMentionsOf({ terminal }: Context, path: string, names: readonly string[]) {
  if (names.length === 0) return []
  if (!isSystemProgram(path)) return mentionedInFile(path, names, { isExact: true })
  return mentionedInSystem(terminal, path, names, { isStrict: true, isExact: true })
}

function isSystemProgram(path: string): boolean {
  return systemDirectories.test(path) && ((statusOf(path)?.mode ?? 0) & 0o111) !== 0
}

function mentionsOf(
  { terminal }: Context,
  path: string,
  { record }: SentJob,
  { secrets, tokens, others, searched }: Withheld,
): readonly string[] {
  const isOfSystem = systemDirectories.test(path)
  const layer = record.covered?.findLast((one) => isUnder(path, [one]))
  if (!isOfSystem && layer === undefined) return mentionedInFile(path, [...secrets, ...others])
  // Every library has such words as "token", and any one or two letters.
  const sought = secrets.filter((name) => name.length > 2 && !tokens.includes(name))
  const found = mentionedInFile(path, sought, { isExact: true })
  if (others.length === 0 || searched.includes(layer ?? path)) return found
  if (isSystemProgram(path))
    return found.concat(mentionedInSystem(terminal, path, others, { isStrict: true }))
  // The system's files have every common word.
  const names = isOfSystem ? others.filter((name) => name.includes('_')) : others
  return found.concat(mentionedInFile(path, names))
}

function wasSent(path: string, { record, sent }: SentJob): boolean {
  return (
    isUnder(path, record.covered ?? []) ||
    sent.files.some(([one]) => absolutePathOf(record.root, one) === path)
  )
}
