// `gridnode audit verify`: verifies exported ledgers offline. The checks are in cli/verify/.

import { resolve } from 'node:path'
import type { AuditedPeriod } from '../../../protocol/accounting/verify/gaps.ts'
import type { LogFiles } from '../../../protocol/accounting/verify/log-files.ts'
import {
  verifyExitCode,
  type Progress,
  type VerifyReport,
} from '../../../protocol/accounting/verify/verify.ts'
import { formatDuration } from '../../../protocol/base/units.ts'
import { parsePeriodEnd } from '../../accounting/period.ts'
import { siteArgument } from '../../base/argument-values.ts'
import { printResult, type Command, type Context } from '../../base/command.ts'
import { exitCodes, usageFailure } from '../../base/failure.ts'
import { bar, liveLine } from '../../base/progress.ts'
import { openInterrupt } from '../../base/terminal.ts'
import { readDocumentFiles } from '../../verify/document-files.ts'
import { findLogs } from '../../verify/log-files.ts'
import { reportText } from '../../verify/report-text.ts'
import { verifyLogs } from '../../verify/verify.ts'

export const verify: Command = {
  usage: ['[options] DIR...'],
  about:
    "Verifies ledgers written by 'gridnode billing ledger export'. It checks every signature, sequence " +
    'number, balance and hash in each ledger, and compares the ledgers with each other. Exports from ' +
    'different times are verified up to their common point. DIR is ' +
    'a ledger or a directory with ledgers up to four levels below it.',
  options: {
    documents: {
      kind: 'list',
      value: 'FILE',
      help: 'private documents to check against their hashes in the ledgers',
    },
    until: {
      kind: 'value',
      value: 'TIME',
      help: 'require all evidence up to the end of a month (2026-03, last-month) or day (2026-03-14), or up to a time (2026-03-14T12:00:00Z), in UTC',
    },
    departed: {
      kind: 'list',
      value: 'SITE',
      help: 'with --until: a site that has shut down, and cannot supply a newer export',
    },
    all: {
      kind: 'flag',
      help: 'show all errors, including consequential ones, and all open credit holds',
    },
  },
  examples: [
    ['gridnode audit verify a-ledger b-ledger', 'verify two ledgers against each other'],
    ['gridnode audit verify ledgers/', 'verify all ledgers in a directory'],
    [
      'gridnode audit verify ledgers/ --until 2026-03',
      'fail unless the ledgers cover all of March',
    ],
    ['gridnode audit verify ledgers/ --documents job.jsonl', 'also check the documents of a job'],
  ],
  notes:
    'Exit codes: 0 verification passed, even if the verdict says that evidence is incomplete, 1 ' +
    'verification failed, 2 an input is not a ledger, or a file of documents is empty or unreadable, ' +
    '4 evidence that --until requires is missing.',
  run: runVerify,
}

const findingsMax = 1_000
const findingsMaxWithAll = 100_000

async function runVerify(context: Context): Promise<number> {
  const { args, terminal } = context
  if (args.words.length === 0) throw usageFailure('expected at least one ledger directory')
  const skipped: string[] = []
  const paths = args.words.map((word) => resolve(terminal.cwd, word))
  const find = () => findLogs(paths, (path) => skipped.push(path))
  const documents = args.list('documents').map((path) => resolve(terminal.cwd, path))
  return checkLogs(context, find, {
    skipped,
    all: args.flag('all'),
    documents,
    period: periodOf(context),
  })
}

function periodOf({ args, terminal }: Context): AuditedPeriod | undefined {
  const until = args.value('until')
  const departed = args
    .list('departed')
    .flatMap((list) => list.split(','))
    .map((name) => siteArgument(name))
  if (until !== undefined)
    return { untilEpochMs: parsePeriodEnd(until, terminal.nowEpochMs()), departed }
  if (departed.length > 0) throw usageFailure('--departed requires --until')
  return undefined
}

/** Verifies ledgers from any source, prints the report and returns the exit code. */
export async function checkLogs(
  context: Context,
  find: (signal: AbortSignal) => Promise<readonly LogFiles[]>,
  options: {
    /** The paths that `find` has skipped, once it has returned. */
    readonly skipped?: readonly string[]
    readonly all?: boolean
    readonly period?: AuditedPeriod | undefined
    /** Paths of files with private documents. */
    readonly documents?: readonly string[]
  } = {},
): Promise<number> {
  const { terminal } = context
  const { skipped = [], all = false, documents = [], period } = options
  const line = liveLine(terminal)
  using interrupt = openInterrupt(terminal)
  const sinceEpochMs = terminal.nowEpochMs()
  try {
    const inputs = await find(interrupt.signal)
    const report = await verifyLogs(inputs, {
      skipped,
      signal: interrupt.signal,
      ...(period && { period }),
      findingsMax: all ? findingsMaxWithAll : findingsMax,
      ...(documents.length > 0 && {
        documents: await readDocumentFiles(documents, interrupt.signal),
      }),
      onProgress: (at) => line.show(progressText(at, terminal.nowEpochMs() - sinceEpochMs)),
    })
    line.clear()
    requireDepartedMembers(report)
    await printResult(context, report, () => reportText(context, report, all))
    return verifyExitCode(report)
  } catch (error) {
    line.clear()
    if (interrupt.signal.aborted) return exitCodes.interrupted
    throw error
  }
}

function requireDepartedMembers({ verdict, period, logs, incomplete }: VerifyReport): void {
  if (verdict === 'broken' || verdict === 'unusable') return
  const absent = incomplete.find(({ code }) => code === 'ledgers')?.subjects ?? []
  const members = new Set([...logs.map(({ site }) => site), ...absent])
  const unknown = period?.departed.find((site) => !members.has(site))
  if (unknown)
    throw usageFailure(
      `--departed: the ledgers have no site ${unknown}; members: ${[...members].join(', ')}`,
    )
}

/** Returns a progress line such as `[###---] 1200 of 4000 entries, 9500/s, 3s left  path`. */
function progressText({ path, entries, of }: Progress, spentMs: number): string {
  const perSecond = spentMs > 0 ? Math.floor((entries * 1_000) / spentMs) : 0
  const secondsLeft = perSecond > 0 ? Math.ceil((of - entries) / perSecond) : 0
  const left = perSecond > 0 ? `, ${formatDuration(secondsLeft)} left` : ''
  return `${bar(entries, of, 26)} ${entries} of ${of} entries, ${perSecond}/s${left}  ${path}`
}
