// `gridnode quote --dry-run`, formerly `explain`: shows the options of a script, and the line that
// sets each one. It also pins the remote inputs. It changes nothing, and needs the daemon only for
// the node size and the default budget.

import { formatCredits } from '../../protocol/base/units.ts'
import { checkText, uncheckedNote } from '../../protocol/handling/handling-text.ts'
import type { Dialect } from '../../protocol/rules/jobs/job.ts'
import type { Directives } from '../../protocol/scripts/directives.ts'
import {
  explainRows,
  type Explained,
  type ExplainRow,
} from '../../protocol/scripts/explain-rows.ts'
import { interpreterOf } from '../../protocol/scripts/interpreter.ts'
import { jobDocument, sizeOf } from '../../protocol/scripts/job-document.ts'
import { planSelection } from '../../protocol/scripts/node-selection.ts'
import { urlsOf } from '../../protocol/scripts/options/data-options.ts'
import type { JobOptions } from '../../protocol/scripts/options/job-options.ts'
import {
  formatDirectiveError,
  type DirectiveError,
  type IgnoredDirective,
} from '../../protocol/scripts/options/parser-state.ts'
import { requiredModules } from '../../protocol/scripts/script-modules.ts'
import { siteDefaultsFile } from '../../protocol/scripts/site-defaults.ts'
import { wrap, type Command, type Context } from '../base/command.ts'
import { exitCodes } from '../base/failure.ts'
import { jsonText, printable, table } from '../base/output.ts'
import { userName } from '../base/user-key.ts'
import { planSubmission } from '../results/check/fetched-jobs.ts'
import { pinsText } from '../submit/data/data-text.ts'
import { resolveWorkInputs, type JobInputs } from '../submit/data/job-inputs.ts'
import { ownDistribution } from '../submit/job-request.ts'
import {
  checkExpressions,
  mergedOptions,
  readWork,
  ScriptRefused,
  type Work,
} from '../submit/job-script.ts'
import { hangingText, printNote } from '../submit/notes.ts'
import { jobOptionTable } from '../submit/option-help.ts'
import { shareJson, shareTable } from '../submit/plan/share-table.ts'
import { preflightIfRunning, printNotes, type Preflight } from '../submit/preflight.ts'
import type { PreviewedJob } from '../submit/quoted-job.ts'
import { sharePolicy } from '../submit/share/share-settings.ts'

export const explain: Command = {
  usage: ['[options] SCRIPT'],
  about:
    'Shows the options with which a script would be submitted, and the line that sets each ' +
    'one. Defaults are marked. Ignored directives are listed with the reason, and unsupported ' +
    'directives with an alternative. Remote inputs and images are resolved, and their pins are ' +
    'shown. The software and files that would be sent are listed, with the reasons that keep the job at this site. A running daemon is required only to determine the ' +
    "default budget and, for scripts that request whole nodes, the node size. '-' reads the " +
    'script from standard input.',
  options: jobOptionTable,
  examples: [
    ['gridnode explain job.sh', 'show the options of a script'],
    [
      'gridnode explain --dialect torque --walltime 2h job.pbs',
      'parse as a Torque script and override the walltime',
    ],
    ['gridnode explain --json job.sh', 'print the options as JSON'],
  ],
  notes:
    'Exit codes: 0 the script can be submitted, 1 it has an invalid or unsupported directive, or a remote input is unavailable.',
  run: runExplain,
}

const dialectNames: Readonly<Record<Dialect, string>> = {
  slurm: 'Slurm (#SBATCH)',
  pbs: 'PBS Pro or OpenPBS (#PBS)',
  torque: 'Torque (#PBS)',
  lsf: 'LSF (#BSUB)',
  grid_engine: 'Grid Engine (#$)',
}

async function runExplain(context: Context): Promise<number> {
  const { args, terminal, json } = context
  const file = args.value('template') ?? args.words[0] ?? ''
  let work: Work
  try {
    const words = args.words.filter((one) => one !== '')
    work = await readWork({ ...context, args: { ...args, words } })
  } catch (error) {
    if (!(error instanceof ScriptRefused)) throw error
    await terminal.out.write(await refusedText(context, file, error))
    return exitCodes.failed
  }
  const { directives, script, fallbackName } = work
  const explained = await explainedOf(context, { directives, script, fallbackName })
  await checkExpressions(explained.options.merged)
  const { merged } = explained.options
  const selection =
    merged.nodeSelection && planSelection(merged, await sharePolicy(context, merged))
  if (selection && !selection.ok) {
    const refusal = {
      reason: 'bad_script',
      faults: selection.refusal,
      understood: directives,
    } as const
    await terminal.out.write(
      await refusedText(context, file, new ScriptRefused(file, script, refusal)),
    )
    return exitCodes.failed
  }
  const variable = tokenVariableOfScript(directives.options)
  if (variable !== undefined) {
    await printNote(
      terminal,
      `note: remote inputs are not resolved, because the script would send the variable ${variable} to a server; 'gridnode quote' resolves them without --dry-run`,
    )
  }
  const inputs: JobInputs =
    variable === undefined
      ? await resolveWorkInputs(context, work, explained.options)
      : { options: explained.options.merged, local: [] }
  const { data } = inputs
  data?.localImage?.close()
  const planned = await planSubmission(context, work, inputs)
  const { rows, notes } = await withSiteRules(context, explained, planned.options, script)
  await printNotes(context, notes)
  await terminal.out.write(
    json
      ? jsonText({
          ...jsonOf(file, explained, rows),
          ...(data && { data: { ...data.list, origins: data.origins } }),
          share: shareJson(planned),
        })
      : acceptedText(context, file, explained, rows) +
          (data ? pinsText(context, data) : '') +
          modulesText(context, planned) +
          shareTable(context, planned) +
          batchNote(directives),
  )
  return exitCodes.done
}

/** Formats the part of a quote that precedes the plans. It is empty if the script adds nothing. */
export function previewText(
  context: Context,
  { work, layers, inputs: { data }, planned }: PreviewedJob,
): string {
  const { args } = context
  const { directives, script, fallbackName } = work
  const explained = {
    directives,
    options: layers,
    fallbackName,
    interpreter: interpreterOf(script, directives),
  }
  const rows = explainRows(explained).filter(({ from }) => from !== 'default')
  const hasSettings =
    directives.ignored.length > 0 || rows.some(({ from }) => from !== 'command line')
  const file = args.value('template') ?? args.words[0] ?? fallbackName
  const text =
    (hasSettings ? acceptedText(context, file, explained, rows) : '') +
    (data ? pinsText(context, data) : '') +
    modulesText(context, planned) +
    shareTable(context, planned) +
    checkLine(context, planned) +
    (args.flag('all') ? '' : batchNote(directives))
  return text && `${text.trimStart()}\n`
}

/** Without `--all`, it has only what the submission would say. */
function checkLine({ args, terminal }: Context, { handling }: PreviewedJob['planned']): string {
  const text = args.flag('all') ? checkText(handling) : uncheckedNote(handling)
  return text === undefined ? '' : `\n${hangingText(text, terminal.out.columns())}`
}

function batchNote({ dialect }: Directives): string {
  return dialect === undefined
    ? ''
    : "\nsbatch, qsub and bsub also offer the job's directory; see 'gridnode quote --all'\n"
}

function modulesText({ terminal }: Context, { draft }: PreviewedJob['planned']): string {
  const names = printable(requiredModules(draft.scan).join(', '))
  return (
    names && `\n${hangingText(`modules that the script loads: ${names}`, terminal.out.columns())}`
  )
}

/** Users explain scripts that they do not trust yet, so a directive must not disclose a variable. */
function tokenVariableOfScript(options: JobOptions): string | undefined {
  return urlsOf(options).find(({ token }) => token)?.token
}

/** Applies the site's rules. The default budget depends on the prices known to the daemon. */
async function withSiteRules(
  context: Context,
  explained: Explained,
  merged: JobOptions,
  script: string,
): Promise<{ readonly rows: readonly ExplainRow[]; readonly notes: Preflight['notes'] }> {
  const { fallbackName } = explained
  const draft = jobDocument({
    // Variables do not affect the price, and may be unset here.
    options: { ...merged, environment: [] },
    distribution: ownDistribution(),
    fallbackName,
    script,
    args: [],
    env: context.terminal.env,
    inputs: { treeHash: '', sizeBytes: 0 },
    nonce: '00'.repeat(16),
    user: { name: userName(context.terminal), publicKeyHex: '00'.repeat(32) },
  })
  const checked = draft.ok ? await preflightIfRunning(context, draft.value, merged) : undefined
  const { options } = explained
  const placed = {
    ...options,
    merged: { ...options.merged, ...(merged.place && { place: merged.place }) },
  }
  const rows = explainRows({ ...explained, options: placed }).map((row) => {
    if (row.what !== 'budget' || row.from !== 'default') return row
    const value = checked ? formatCredits(checked.document.budget) : `${row.value} or more`
    return { ...row, value }
  })
  return { rows, notes: checked?.notes.filter(({ code }) => code !== 'budget_raised') ?? [] }
}

async function explainedOf(
  context: Context,
  { directives, script, fallbackName }: Pick<Work, 'directives' | 'script' | 'fallbackName'>,
): Promise<Explained> {
  const options = await mergedOptions(context, directives)
  return { directives, options, fallbackName, interpreter: interpreterOf(script, directives) }
}

function jsonOf(
  file: string,
  { directives, options }: Explained,
  rows: readonly ExplainRow[],
  refused: readonly DirectiveError[] = [],
) {
  const { merged } = options
  return {
    script: file,
    dialect: directives.dialect ?? 'none',
    understood: rows,
    options: merged,
    size: sizeOf(merged),
    settings: directives.settings,
    ignored: directives.ignored,
    refused: refused.map(errorJson),
  }
}

function errorJson({ reason, line, option, detail }: DirectiveError) {
  return { reason, line, option, detail }
}

function acceptedText(
  context: Context,
  file: string,
  { directives }: Explained,
  rows: readonly ExplainRow[],
): string {
  const read =
    directives.dialect === undefined
      ? directives.settings.length > 0
        ? 'parsed as #GRID'
        : 'no scheduler directives'
      : `parsed as ${dialectNames[directives.dialect]}`
  return `${context.style.bold(file)}: ${read}\n\n${rowsText(context, directives, rows)}`
}

function rowsText(
  { terminal, style }: Context,
  { ignored }: Directives,
  rows: readonly ExplainRow[],
): string {
  const width = terminal.out.columns()
  // --sites sets both the place and the list of sites.
  const hasSites = rows.some(({ what }) => what === 'sites')
  const listed = rows.filter(
    ({ what, value }) => !(hasSites && what === 'place' && value === 'anywhere'),
  )
  const shown = table(
    [{ title: 'OPTION' }, { title: 'VALUE', shrinkTo: 20 }, { title: 'FROM', shrinkTo: 12 }],
    listed.map((row) => [row.what === 'place' ? 'sites' : row.what, row.value, fromText(row)]),
    { width, style, indent: 2 },
  )
  return `${shown}${ignoredText(ignored, width)}`
}

function fromText(row: ExplainRow): string {
  switch (row.from) {
    case 'line':
      return `line ${row.line}: ${row.option}`
    case 'site':
      return `the site's ${siteDefaultsFile}`
    default:
      return row.from
  }
}

function ignoredText(ignored: readonly IgnoredDirective[], width: number): string {
  if (ignored.length === 0) return ''
  const lines = ignored.map(({ line, option, why }) => {
    const about = option === 'note' ? '' : ` ${option}:`
    return wrap(`line ${line}:${about} ${why}`, width - 4).join('\n    ')
  })
  return `\nignored directives and notes\n  ${lines.join('\n  ')}\n`
}

/** Formats the errors and valid directives of a rejected script. Defaults are omitted. */
async function refusedText(
  context: Context,
  file: string,
  { faults, understood: directives, script }: ScriptRefused,
): Promise<string> {
  const { terminal, style, json } = context
  const explained =
    directives && (await explainedOf(context, { directives, script, fallbackName: file }))
  const rows = explained ? explainRows(explained).filter(({ from }) => from === 'line') : []
  if (json) {
    return jsonText(
      explained
        ? jsonOf(file, explained, rows, faults)
        : { script: file, refused: faults.map(errorJson) },
    )
  }
  const width = terminal.out.columns()
  const lines = faults
    .slice(0, 100)
    .map((error) => wrap(formatDirectiveError(error), width - 4).join('\n    '))
  if (faults.length > lines.length) lines.push(`and ${faults.length - lines.length} more`)
  const refused = `${style.bold(file)} cannot be submitted\n  ${lines.join('\n  ')}\n`
  if (!directives || rows.length === 0) return refused
  return `${refused}\nvalid directives\n${rowsText(context, directives, rows)}`
}
