// Parses a job draft from the web console with the same code as the command line. The result has
// the job's settings, its errors, and the document for the browser to sign. script-job.ts uses the
// same steps for a script that a program submits.

import type {
  DraftError,
  DraftJob,
  DraftResponse,
  LocalTime as ParsedLocalTime,
} from '../../../protocol/api/drafts.ts'
import { abbreviate } from '../../../protocol/base/clip.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import { unshape } from '../../../protocol/base/shape.ts'
import type { JobData } from '../../../protocol/rules/jobs/data/job-data.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { type Platform } from '../../../protocol/rules/jobs/platform/job-platform.ts'
import type { JobChange } from '../../../protocol/rules/jobs/request.ts'
import type { BadDependency } from '../../../protocol/scripts/dependencies.ts'
import {
  formatDirectiveError,
  readDirectives,
  type DirectiveError,
  type Directives,
  type NodeSize,
} from '../../../protocol/scripts/directives.ts'
import { explainRows } from '../../../protocol/scripts/explain-rows.ts'
import { interpreterOf, withInterpreter } from '../../../protocol/scripts/interpreter.ts'
import {
  jobDocument,
  timelessConstraints,
  type JobRequest,
  type ResolvedDependencies,
} from '../../../protocol/scripts/job-document.ts'
import {
  planSelection,
  type Home,
  type SelectionPlan,
} from '../../../protocol/scripts/node-selection.ts'
import {
  optionLayers,
  readGivenOptions,
  withNamedSite,
} from '../../../protocol/scripts/option-layers.ts'
import { nextTime, type LocalTime } from '../../../protocol/scripts/options/begin-time.ts'
import { hasDataSyntax } from '../../../protocol/scripts/options/data-options.ts'
import type {
  BeginOption,
  InputOption,
  JobOptions,
} from '../../../protocol/scripts/options/job-options.ts'
import { optionNames, optionTable } from '../../../protocol/scripts/options/option-table.ts'
import type { OverridableError } from '../../../protocol/scripts/options/parser-state.ts'
import { splitWords } from '../../../protocol/scripts/options/script-lines.ts'
import { scanWithoutFiles } from '../../../protocol/scripts/script-facts.ts'
import {
  namedEnvironmentWarnings,
  siteDirectoryWarnings,
  stepImageWarnings,
  submissionWarnings,
  truncationWarnings,
} from '../../../protocol/scripts/script-warnings.ts'
import { unknown } from '../../../protocol/scripts/shell/values.ts'
import { promptErrors, promptsOf } from '../../../protocol/scripts/site-templates.ts'
import { directorySeen } from '../../../protocol/scripts/work-directory.ts'

export interface Draft {
  readonly script: string
  /** Name of the script file, which is the default job name. */
  readonly fileName: string
  /** The script's arguments, as they would be typed. */
  readonly args: string
  /** As on the command line. */
  readonly options: readonly { readonly name: string; readonly value: string }[]
  /** The current time on the submitter's clock. */
  readonly now: LocalTime
  /** That of the job which this one repeats. */
  readonly platform?: Platform
}

export interface DraftContext {
  readonly user: string
  /** The key that will sign the job. */
  readonly key: string
  readonly site: JobOptions
  readonly home: Home
  readonly node: NodeSize | undefined
  readonly isMember?: (name: SiteName) => boolean
  /** The jobs that the draft depends on. */
  readonly after: Outcome<ResolvedDependencies, BadDependency>
}

/** Why a draft's image, URLs or data sets cannot be used. */
export interface DataOptionError {
  readonly option: 'in' | 'image'
  readonly text: string
}

/** @param data the result of resolving `dataOptionsOf` the draft */
export function readDraft(
  draft: Draft,
  context: DraftContext,
  data: Outcome<JobData | undefined, DataOptionError> = ok(undefined),
): DraftResponse {
  const { read, directives, layers, errors } = parseScript(draft, context)
  const stated = layers.merged
  const placed = withSelection(stated, context.home)
  const { merged, selection } = placed.ok ? placed.value : { merged: stated, selection: undefined }
  const asks = promptsOf(draft.script)
  const optionErrors = {
    ...promptErrors(asks, draft.options),
    ...(!data.ok && { [data.refusal.option]: data.refusal.text }),
    ...Object.fromEntries(errors.map(({ name, detail }) => [name, detail])),
  }
  const faults = [
    ...(read.ok ? [] : read.refusal.faults),
    ...(placed.ok ? [] : placed.refusal),
  ].map(draftError)
  if (!directives) return { rows: [], faults, wrong: optionErrors, notes: [], inputs: [], asks }
  const options = { ...layers, merged }
  const interpreter = interpreterOf(draft.script, directives)
  const explained = { directives, options, fallbackName: draft.fileName, interpreter }
  const rows = explainRows(explained)
  // The merged options are the same, so these rows differ only in their sources.
  const overridden = explainRows({ ...explained, options: { ...options, commandLine: {} } }).filter(
    ({ from }, at) => from === 'line' && rows[at]!.from === 'command line',
  )
  const notes = scriptNotes(draft.script, { directives, merged, selection }).map(
    ({ line, text }) => ({
      line,
      words: text,
    }),
  )
  const { dialect } = directives
  const shown = {
    rows,
    ...(overridden.length > 0 && {
      overriddenLines: Object.fromEntries(overridden.map(({ what, line }) => [what, line])),
    }),
    wrong: optionErrors,
    notes,
    inputs: merged.inputs?.filter((input) => !isDataInput(input)) ?? [],
    remoteInputs: merged.inputs?.filter(isDataInput).map(inputText) ?? [],
    asks,
    ...(dialect && { dialect }),
  }
  if (faults.length > 0 || Object.keys(optionErrors).length > 0) return { ...shown, faults }
  const job = jobOf(draft, context, { directives, merged }, data.ok ? data.value : undefined)
  return job.ok
    ? { ...shown, faults, job: job.value }
    : { ...shown, faults: [{ line: 0, words: job.refusal }] }
}

/** Returns the options of a draft that need a data list. */
export function dataOptionsOf(
  draft: Pick<Draft, 'script' | 'options'>,
  context: Pick<DraftContext, 'site' | 'node'>,
): JobOptions {
  const { merged } = parseScript(draft, context).layers
  return { ...merged, inputs: merged.inputs?.filter(isDataInput) ?? [] }
}

/** Parses a script and the options beside it, as far as they are valid. */
export function parseScript(
  { script, options }: Pick<Draft, 'script' | 'options'>,
  { site, node, isMember = () => false }: Pick<DraftContext, 'site' | 'node' | 'isMember'>,
) {
  const local = options.filter(isLocalInput)
  const given = readGivenOptions(options.filter((one) => !local.includes(one)))
  const { overrides, dialect } = given
  const read = readDirectives(script, { dialect, overrides, node })
  const directives = read.ok ? read.value : read.refusal.understood
  const sources = { site, script: directives?.options ?? {} }
  // Like dropped files, the inputs of the form are added to those of the script.
  const { inputs: scripted = [] } = optionLayers(sources).merged
  const inputs = overrides.inputs && { inputs: [...scripted, ...overrides.inputs] }
  const layers = withNamedSite(
    optionLayers({ ...sources, commandLine: { ...overrides, ...inputs } }),
    isMember,
  )
  const errors = local.map(({ name, value }) => ({
    name,
    detail: `expected a URL that starts with https://, or data:NAME, got '${abbreviate(value)}'`,
  }))
  return { read, directives, layers, errors: [...given.errors, ...errors] }
}

function isLocalInput(option: Draft['options'][number]): boolean {
  const { inputs = [] } = option.name === 'in' ? readGivenOptions([option]).overrides : {}
  return !inputs.every(isDataInput)
}

function inputText({ path, name, source }: InputOption): string {
  if (!source) return name === undefined ? path : `${path}=${name}`
  const { url, bytes, ...others } = source
  const range = bytes && { bytes: `${bytes.first}-${bytes.last}` }
  return [url, ...Object.entries({ ...others, ...range }).map((pair) => pair.join('='))].join(',')
}

interface ParsedScript {
  readonly directives: Directives
  /** The site's defaults, overridden by the directives and then by the submitter's options. */
  readonly merged: JobOptions
  readonly selection?: SelectionPlan | undefined
}

/** [PLATFORM-6] Keeps a job at its home if its script selects nodes. */
export function withSelection(
  options: JobOptions,
  home: Home,
): Outcome<Omit<ParsedScript, 'directives'>, readonly OverridableError[]> {
  const planned = planSelection(options, home)
  if (!planned.ok) return planned
  const selection = planned.value
  const stays = selection !== undefined && selection.kind !== 'ignored'
  return ok({ merged: stays ? { ...options, place: 'home' } : options, selection })
}

interface ScriptNote {
  readonly code: 'ignored_directive' | 'script_warning' | 'node_selection'
  readonly line: number
  readonly text: string
}

/** Returns the warnings of `submit` that depend only on the script's text. */
export function scriptNotes(
  script: string,
  { directives, merged, selection }: ParsedScript,
): ScriptNote[] {
  const ignored = directives.ignored.map(({ line, option, why }): ScriptNote => ({
    code: 'ignored_directive',
    line,
    text: option === 'note' ? why : `${option} is ignored: ${why}`,
  }))
  if (merged.propagate !== undefined) {
    const text = '--propagate is ignored: only the command line has limits to propagate'
    ignored.push({ code: 'ignored_directive', line: 0, text })
  }
  // The warnings apply to the script with any arguments.
  const args = Array.from({ length: 9 }, () => unknown)
  const scan = scanWithoutFiles({ script, args, options: merged, env: {} })
  const staysHome = merged.place === 'home'
  const warnings = [
    ...truncationWarnings(scan),
    ...siteDirectoryWarnings(scan),
    ...(staysHome || merged.image !== undefined ? [] : namedEnvironmentWarnings(scan)),
    ...(merged.maySubmit ? [] : submissionWarnings(scan)),
    ...(staysHome ? [] : stepImageWarnings(scan)),
  ]
  const prefix = selection?.kind === 'ignored' ? '' : 'the job runs at this site: '
  const selected: ScriptNote[] = selection
    ? [{ code: 'node_selection', line: selection.line, text: prefix + selection.text }]
    : []
  return [
    ...selected,
    ...ignored,
    ...warnings.map(({ line, text }): ScriptNote => ({ code: 'script_warning', line, text })),
  ]
}

function draftError(fault: DirectiveError & Partial<OverridableError>): DraftError {
  const answers = (fault.unless ?? []).flatMap((key) =>
    optionNames.filter((name) => optionTable[name].key === key),
  )
  return {
    line: fault.line,
    words: formatDirectiveError({ ...fault, line: 0 }),
    ...(answers.length > 0 && { answers }),
  }
}

function jobOf(
  draft: Draft,
  context: DraftContext,
  parsed: ParsedScript,
  data: JobData | undefined,
): Outcome<DraftJob, string> {
  const { merged } = parsed
  if (merged.share) return refuse('--share needs your files; submit the job from the command line')
  const args = splitWords(draft.args, { comments: false })
  if (!args) return refuse(unterminatedQuote)
  const request = { script: draft.script, fallbackName: draft.fileName, args }
  const job = unsignedJob({ ...request, data, platform: draft.platform }, context, parsed)
  if (!job.ok) return job
  const time = (time: BeginOption | undefined): ParsedLocalTime | undefined =>
    time && timeOf(time, draft.now)
  const [begin, deadline, startBy] = [merged.begin, merged.deadline, merged.startBy].map(time)
  return ok({
    document: unshape(job.value.document) as DraftJob['document'],
    wishes: unshape(job.value.constraints) as DraftJob['wishes'],
    moments: {
      ...(begin && { begin_ms: begin }),
      ...(deadline && { deadline_ms: deadline }),
      ...(startBy && { start_by_ms: startBy }),
    },
  })
}

const unterminatedQuote = "the script's arguments contain an unterminated quote"

/** Returns the job without its inputs and nonce, and its constraints without their times. */
export function unsignedJob(
  request: Pick<
    JobRequest,
    'script' | 'fallbackName' | 'args' | 'beginEpochMs' | 'data' | 'platform'
  >,
  context: DraftContext,
  { directives, merged }: ParsedScript,
): Outcome<{ readonly document: JobDocument; readonly constraints: JobChange }, string> {
  const own = splitWords(directives.switches.scriptArguments ?? '', { comments: false })
  if (!own) return refuse(unterminatedQuote)
  const seenAt = directorySeen(merged.workDirectory, undefined)
  if (!seenAt.ok) return seenAt
  const { after } = context
  if (!after.ok) return refuse(after.refusal.detail)
  const constraints = timelessConstraints(merged)
  if (!constraints.ok) return refuse(constraints.refusal.detail)
  const document = jobDocument({
    ...request,
    options: merged,
    args: [...own, ...request.args],
    after: after.value,
    script: withInterpreter(request.script, directives),
    inputs: { treeHash: '', sizeBytes: 0 },
    user: { name: context.user, publicKeyHex: context.key },
    nonce: '00'.repeat(16),
    env: {},
    dialect: directives.dialect,
    seenAt: seenAt.value,
  })
  if (!document.ok) return refuse(document.refusal.detail)
  return ok({ document: document.value, constraints: constraints.value })
}

/** Returns an option that only the command line can resolve, with the user's files and keys. */
export function dataOptionOf({
  inputs,
  each,
  image,
  outTo,
  share,
}: JobOptions): string | undefined {
  if (share) return '--share'
  const input = inputs?.find(isDataInput)
  if (input) return `--in ${input.path}${input.name === undefined ? '' : `=${input.name}`}`
  if (image !== undefined) return `--image ${image}`
  return each === undefined ? outTo && '--out-to' : '--each'
}

function isDataInput(input: InputOption): boolean {
  return input.source !== undefined || hasDataSyntax(input)
}

function timeOf(time: BeginOption, now: LocalTime): ParsedLocalTime {
  if (time.kind === 'in') return { inSeconds: time.seconds }
  if (time.utcOffsetMinutes !== undefined) return { zoned: time }
  const { year, month, day, hour, minute, second } = nextTime(time, now)
  return { at: [year, month, day, hour, minute, second] }
}
