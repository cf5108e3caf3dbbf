// Reads a job as it is being written in the web console, by the same code as the command line: what
// it asks for, what is wrong, and the document that the browser signs.

import { jobOfDecimal } from '../../../protocol/base/decimal-id.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import { likeName } from '../../../protocol/base/name-pattern.ts'
import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import { unshape } from '../../../protocol/base/shape.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import {
  describeFault,
  readDirectives,
  type DirectiveFault,
  type Directives,
  type NodeSize,
} from '../../../protocol/scripts/directives.ts'
import { explainRows } from '../../../protocol/scripts/explain-rows.ts'
import { interpreterOf, withInterpreter } from '../../../protocol/scripts/interpreter.ts'
import {
  jobDocument,
  timelessConstraints,
  type ResolvedDependencies,
} from '../../../protocol/scripts/job-document.ts'
import { nextTime, type LocalTime } from '../../../protocol/scripts/options/begin-time.ts'
import {
  joinJobOptions,
  overrideJobOptions,
  type BeginOption,
  type JobOptions,
} from '../../../protocol/scripts/options/job-options.ts'
import { readOwnOption } from '../../../protocol/scripts/options/native-options.ts'
import type { OpenFault } from '../../../protocol/scripts/options/reading.ts'
import { splitWords } from '../../../protocol/scripts/options/script-lines.ts'
import {
  commandLines,
  namedEnvironmentWarnings,
  siteDirectoryWarnings,
  submissionWarnings,
} from '../../../protocol/scripts/script-warnings.ts'
import { asksOf, wrongAnswers } from '../../../protocol/scripts/site-templates.ts'
import type {
  DraftFault,
  DraftJob,
  DraftResponse,
  LocalTime as LocalMoment,
} from '../../http/api/drafts.ts'

export interface Draft {
  readonly script: string
  /** Of its file; the job's name without another one. */
  readonly fileName: string
  /** Of the script, as one would type them. */
  readonly args: string
  /** As on the command line. */
  readonly options: readonly { readonly name: string; readonly value: string }[]
  /** By the submitter's clock. */
  readonly now: LocalTime
}

interface Around {
  readonly user: string
  /** Of the browser. */
  readonly key: string
  readonly site: JobOptions
  readonly node: NodeSize | undefined
  /** The submitter's own, newest first. */
  ownJobs(): Iterable<Job>
}

export function readDraft(draft: Draft, around: Around): DraftResponse {
  const { said, wrong: unread } = readOptions(draft)
  const asks = asksOf(draft.script)
  const wrong = { ...wrongAnswers(asks, draft.options), ...unread }
  const asked = { said, ...(around.node && { node: around.node }) }
  const read = readDirectives(draft.script, asked)
  const directives = read.ok ? read.value : read.refusal.understood
  const faults = read.ok ? [] : read.refusal.faults.map(draftFault)
  if (!directives) return { rows: [], faults, wrong, notes: [], inputs: [], asks }
  const merged = overrideJobOptions(overrideJobOptions(around.site, directives.options), said)
  const options = { site: around.site, commandLine: said, merged }
  const interpreter = interpreterOf(draft.script, directives)
  const rows = explainRows({ directives, options, fallbackName: draft.fileName, interpreter })
  const notes = directives.ignored.map(({ line, option, why }) => ({
    line,
    words: option === 'note' ? why : `${option} is ignored: ${why}`,
  }))
  const lines = commandLines(draft.script)
  const warnings = [siteDirectoryWarnings, namedEnvironmentWarnings, submissionWarnings].flatMap(
    (check) => check(lines),
  )
  for (const { line, text } of warnings) notes.push({ line, words: text })
  const { dialect } = directives
  const shown = {
    rows,
    wrong,
    notes,
    inputs: merged.inputs ?? [],
    asks,
    ...(dialect && { dialect }),
  }
  if (faults.length > 0 || Object.keys(wrong).length > 0) return { ...shown, faults }
  const job = jobOf(draft, around, { directives, merged })
  return job.ok
    ? { ...shown, faults, job: job.value }
    : { ...shown, faults: [{ line: 0, words: job.refusal }] }
}

/** Options by their keys, as far as they count over a line of a script. */
const optionOf: Readonly<Partial<Record<keyof JobOptions, string>>> = {
  name: 'name',
  queue: 'queue',
  project: 'project',
  cores: 'cores',
  gpus: 'gpus',
  memoryMib: 'memory',
  walltimeSeconds: 'walltime',
  requirements: 'require',
  sites: 'sites',
}

function draftFault(fault: DirectiveFault & Partial<OpenFault>): DraftFault {
  const answers = (fault.unless ?? []).flatMap((key) => optionOf[key] ?? [])
  return {
    line: fault.line,
    words: describeFault({ ...fault, line: 0 }),
    ...(answers.length > 0 && { answers }),
  }
}

function readOptions({ options }: Draft): {
  readonly said: JobOptions
  readonly wrong: Readonly<Record<string, string>>
} {
  const found: JobOptions[] = []
  const wrong: Record<string, string> = {}
  for (const { name, value } of options) {
    const read = readOwnOption(name, value)
    if (!read) wrong[name] = 'is no option here'
    else if (read.ok) found.push(read.value)
    else wrong[name] = read.refusal.detail
  }
  return { said: joinJobOptions(found), wrong }
}

function jobOf(
  draft: Draft,
  around: Around,
  { directives, merged }: { readonly directives: Directives; readonly merged: JobOptions },
): Outcome<DraftJob, string> {
  const own = splitWords(directives.switches.scriptArguments ?? '', { comments: false })
  const typed = splitWords(draft.args, { comments: false })
  if (!own || !typed) return refuse('the arguments of the script: a quote is not closed')
  const seenAt = directorySeen(merged.workDirectory)
  if (!seenAt.ok) return seenAt
  const after = parentsOf(merged, around)
  if (!after.ok) return after
  const constraints = timelessConstraints(merged)
  if (!constraints.ok) return refuse(constraints.refusal.detail)
  const document = jobDocument({
    options: merged,
    fallbackName: draft.fileName,
    args: [...own, ...typed],
    after: after.value,
    script: withInterpreter(draft.script, directives),
    inputs: { treeHash: '', sizeBytes: 0 },
    user: { name: around.user, publicKeyHex: around.key },
    nonce: '00'.repeat(16),
    env: {},
    dialect: directives.dialect,
    seenAt: seenAt.value,
    returnsChanges: true,
  })
  if (!document.ok) return refuse(document.refusal.detail)
  const time = (time: BeginOption | undefined): LocalMoment | undefined =>
    time && timeOf(time, draft.now)
  const [begin, deadline, startBy] = [merged.begin, merged.deadline, merged.startBy].map(time)
  return ok({
    document: unshape(document.value) as DraftJob['document'],
    wishes: unshape(constraints.value) as DraftJob['wishes'],
    moments: {
      ...(begin && { begin_ms: begin }),
      ...(deadline && { deadline_ms: deadline }),
      ...(startBy && { start_by_ms: startBy }),
    },
  })
}

function timeOf(time: BeginOption, now: LocalTime): LocalMoment {
  if (time.kind === 'in') return { inSeconds: time.seconds }
  const { year, month, day, hour, minute, second } = nextTime(time, now)
  return { at: [year, month, day, hour, minute, second] }
}

/** The page has no directory of its own, so only a whole path means one. */
function directorySeen(asked: string | undefined): Outcome<string | undefined, string> {
  if (asked === undefined || /^(\.|\$\{?PWD\}?)\/?$/.test(asked)) return ok(undefined)
  if (asked.startsWith('/')) return ok(asked)
  return refuse(
    `the working directory ${asked} is not honoured: a task starts in a directory of ` +
      'its own; bring files along, and change the directory in the script',
  )
}

/** By id, decimal id or name; of a name the newest job. */
function parentsOf(
  { dependencies }: JobOptions,
  { ownJobs }: Around,
): Outcome<ResolvedDependencies, string> {
  const found: ResolvedDependencies[number][] = []
  for (const { kind, job: word, delaySeconds } of dependencies?.list ?? []) {
    const job = kind === 'singleton' ? '' : parentNamed(word, ownJobs())
    if (job === undefined) return refuse(`you have no job ${word} here to wait for`)
    found.push({ kind, job, delay_seconds: delaySeconds })
  }
  return ok(found)
}

function parentNamed(word: string, own: Iterable<Job>): JobId | undefined {
  const decimal = /^[0-9]+$/.test(word) ? jobOfDecimal(word) : undefined
  let named: JobId | undefined
  for (const { id, name } of own) {
    if (id === decimal || (/^[0-9a-f]{4,12}$/.test(word) && id.startsWith(word))) return id
    if (named === undefined && likeName(word, name)) named = id
  }
  return named
}
