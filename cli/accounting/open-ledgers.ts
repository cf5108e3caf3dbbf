// Opens the ledgers that a command reads: verified exports, or the local daemon's ledger.
// Statements are streamed, so memory usage does not depend on the length of the ledger.
//
// Invariants: an export is read only after all given exports have been verified against each other.
// The entries read afterwards must hash to the root of the signed checkpoint.

import { resolve } from 'node:path'
import {
  openHistory,
  type History,
  type HistoryEvent,
  type LoggedStatement,
} from '../../protocol/accounting/history.ts'
import { bundlesOf } from '../../protocol/accounting/verify/bundles.ts'
import type { LogFiles } from '../../protocol/accounting/verify/log-files.ts'
import { findingText } from '../../protocol/accounting/verify/report.ts'
import type { LogReport, VerifyReport } from '../../protocol/accounting/verify/verify.ts'
import { fromHex, sameBytes } from '../../protocol/base/crypto.ts'
import { parseSiteName, type SiteName } from '../../protocol/base/ids.ts'
import { append, emptyFrontier, root } from '../../protocol/base/merkle.ts'
import { shellWord } from '../../protocol/base/shell-word.ts'
import {
  everybody,
  parseStatement,
  type ParsedStatement,
} from '../../protocol/rules/ledger/statement.ts'
import type { Arguments } from '../base/arguments.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure, exitCodes, failure, usageFailure } from '../base/failure.ts'
import { instant, printable } from '../base/output.ts'
import { bar, liveLine } from '../base/progress.ts'
import { openInterrupt } from '../base/terminal.ts'
import { findLogs } from '../verify/log-files.ts'
import { siteFiles } from '../verify/site-files.ts'
import { verifyLogs } from '../verify/verify.ts'

export interface LedgerSource {
  /** The site that owns the ledger. */
  readonly site: SiteName
  /** Display name: a directory, or the daemon. */
  readonly name: string
  readonly entries: number
  /** The time until which an export is known to be current. Absent for a live ledger. */
  readonly exportEndEpochMs?: number
  statements(signal: AbortSignal): AsyncIterable<LoggedStatement>
}

export interface LedgerSources {
  /** One ledger per site, sorted by site name. */
  readonly ledgers: readonly LedgerSource[]
  readonly origin: 'exports' | 'node'
}

/**
 * Opens the exports in the given directories or, if there are none, the local daemon's ledger.
 *
 * @param partner the only site whose statements matter, if there is one
 */
export async function openLedgers(
  context: Context,
  directories: readonly string[],
  partner?: SiteName,
): Promise<LedgerSources> {
  return directories.length > 0
    ? { ledgers: await exportedLedgers(context, directories, partner), origin: 'exports' }
    : { ledgers: [await liveLedger(context)], origin: 'node' }
}

/** Warns of each export that ends before the time that a result claims to cover. */
export async function warnOfExportEnds(
  { terminal }: Context,
  ledgers: readonly LedgerSource[],
  untilEpochMs = Infinity,
): Promise<void> {
  for (const { site, exportEndEpochMs: end } of ledgers) {
    if (end === undefined || end >= untilEpochMs) continue
    await terminal.err.write(
      `warning: the export of ${site} ends at ${instant(end)}; any later charges and payments are missing\n`,
    )
  }
}

const memberMsMax = 3_600_000

/** Opens the live ledgers of all members, each verified alone. Warns of those that it omits. */
export async function memberLedgers(context: Context): Promise<LedgerSources> {
  const client = context.client()
  const ledgers = [await liveLedger(context)]
  for (const { site } of await client.call('GET /v1/peers')) {
    const files = siteFiles(client, site, AbortSignal.timeout(memberMsMax))
    const why = await interruptible(context, async (signal) => {
      try {
        const {
          verdict,
          logs: [log],
        } = await verifyLogs([files], { signal })
        if (verdict !== 'holds' || log?.site !== site) return `run 'gridnode audit ${site}'`
        if (await files.read('pruned', 32)) return 'its ledger is pruned; use --from with exports'
        ledgers.push(exportedLedger(log, files))
        return undefined
      } catch (error) {
        signal.throwIfAborted()
        return (error as Error).message
      }
    })
    if (why !== undefined)
      await context.terminal.err.write(
        `warning: the debts of ${site} are omitted: ${printable(why)}\n`,
      )
  }
  return { ledgers, origin: 'node' }
}

/** Returns the directories of `--from DIR...`. Those after the first are the `words` after SITE. */
export function fromDirectories(
  args: Arguments,
  words: readonly string[] = args.words.slice(1),
): readonly string[] {
  const directories = args.list('from')
  if (words.length === 0 || directories.length > 0) return [...directories, ...words]
  throw usageFailure(`expected one site, got ${args.words.join(' ')}`)
}

/** Runs `work`. Ctrl-C aborts it and throws a failure with exit code 130. */
export async function interruptible<T>(
  context: Context,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  using interrupt = openInterrupt(context.terminal)
  try {
    return await work(interrupt.signal)
  } catch (error) {
    if (interrupt.signal.aborted) {
      throw new CommandFailure(exitCodes.interrupted, 'interrupted', 'interrupted')
    }
    throw error
  }
}

/** Replays an entire ledger and returns the resulting history. */
export async function walkLedger(
  context: Context,
  ledger: LedgerSource,
  onEvent: (event: HistoryEvent, history: History) => void,
): Promise<{ readonly history: History; readonly members: ReadonlySet<SiteName> }> {
  const { terminal } = context
  const { openSpill } = await import('../../node/ledger/spilled-records.ts')
  const spill = openSpill()
  const history = openHistory(
    ledger.site,
    spill.recordsOf('terms', () => true),
  )
  const members = new Set<SiteName>()
  const line = liveLine(terminal)
  try {
    return await interruptible(context, async (signal) => {
      for await (const logged of ledger.statements(signal)) {
        const { statement, index } = logged
        if (statement.kind === 'genesis') members.add(statement.from)
        for (const event of history.take(logged)) onEvent(event, history)
        if (index % 256 === 0) {
          line.show(
            `${bar(index, ledger.entries, 26)} ${index} of ${ledger.entries} entries  ` +
              ledger.name,
          )
        }
      }
      return { history, members }
    })
  } finally {
    spill.close()
    line.clear()
  }
}

async function exportedLedgers(
  context: Context,
  directories: readonly string[],
  partner: SiteName | undefined,
): Promise<LedgerSource[]> {
  const { terminal } = context
  const inputs = await findLogs(directories.map((arg) => resolve(terminal.cwd, arg)))
  const line = liveLine(terminal)
  try {
    const report = await interruptible(context, (signal) =>
      verifyLogs(inputs, {
        signal,
        onProgress: ({ path, entries, of }) =>
          line.show(`${bar(entries, of, 26)} ${entries} of ${of} entries verified  ${path}`),
      }),
    )
    if (report.verdict !== 'holds') throw unverified(report, directories)
    return report.logs
      .filter(({ role }) => role === 'newest')
      .toSorted((a, b) => (a.site < b.site ? -1 : 1))
      .map((log) => {
        const earlier = report.logs.filter(
          ({ site, role }) => site === log.site && role === 'prefix',
        )
        const copies = [log, ...earlier].map(({ path }) =>
          inputs.find(({ name }) => name === path)!,
        )
        // Another export may show that earlier statements had not arrived yet.
        const gaps = report.missing
          .filter(({ site, to }) => site === log.site && to !== everybody)
          .filter(({ holder }) => partner === undefined || holder === partner)
        return {
          ...exportedLedger(log, combined(copies)),
          exportEndEpochMs: Math.min(log.endEpochMs, ...gaps.map((gap) => gap.sinceEpochMs)),
        }
      })
  } finally {
    line.clear()
  }
}

/** Earlier exports of a ledger supply the entries that it has pruned. */
function combined(copies: readonly LogFiles[]): LogFiles {
  return {
    name: copies[0]!.name,
    async read(path, bytesMax) {
      for (const files of copies) {
        const bytes = await files.read(path, bytesMax)
        if (bytes) return bytes
      }
      return undefined
    },
  }
}

function unverified(report: VerifyReport, directories: readonly string[]): CommandFailure {
  const [finding] = report.findings
  const [unusable] = report.unusable
  const what = finding
    ? findingText(finding)
    : unusable
      ? `${unusable.path} is not a ledger: ${unusable.detail}`
      : 'no ledger found'
  return failure(
    'unverified',
    `ledger verification failed: ${what}. Run 'gridnode audit verify ` +
      `${directories.map(shellWord).join(' ')}' for the full report.`,
  )
}

function exportedLedger(log: LogReport, files: LogFiles): LedgerSource {
  return {
    site: log.site,
    name: log.path,
    entries: log.entries,
    async *statements(signal) {
      let frontier = emptyFrontier
      for await (const bundle of bundlesOf(files, log.entries)) {
        signal.throwIfAborted()
        if (bundle.kind === 'unreadable') {
          throw failure(
            'incomplete',
            `${log.path}: ${bundle.detail}; accounting requires every entry, so use an export ` +
              'that has not been pruned',
          )
        }
        for (const entry of bundle.entries) {
          const index = frontier.size
          frontier = append(frontier, entry).frontier
          yield logged(index, Buffer.from(entry).toString('utf8'))
        }
      }
      if (!sameBytes(root(frontier), fromHex(log.root) ?? new Uint8Array())) {
        throw failure('unverified', `${log.path} changed while it was being read; export it again`)
      }
    },
  }
}

async function liveLedger(context: Context): Promise<LedgerSource> {
  const client = context.client()
  const { site: name, entries } = await client.call('GET /v1/ledger')
  const site = parseSiteName(name)
  if (!site) throw new Error(`the daemon reported an invalid site name '${name}'`)
  return {
    site,
    name: `the daemon of ${site}`,
    entries,
    async *statements(signal) {
      const notes = client.lines('GET /v1/ledger/notes', { query: { from: 0 }, signal })
      for await (const { index, note } of notes) yield logged(index, note)
    },
  }
}

function logged(index: number, note: string): LoggedStatement {
  const parsed = parseStatement(note)
  if (!parsed.ok)
    throw failure('unverified', `entry ${index} is not a statement supported by this version`)
  const { sid, statement }: ParsedStatement = parsed.value
  return { index, sid, statement }
}

/** Selects the ledger to report from: that of the site given by --as, or the only candidate. */
export function selectLedger(
  { ledgers, origin }: LedgerSources,
  { as, other }: { readonly as: string | undefined; readonly other: SiteName | undefined },
): LedgerSource {
  const names = ledgers.map(({ site }) => site).join(', ')
  if (as !== undefined) {
    const chosen = ledgers.find(({ site }) => site === as)
    if (chosen) return chosen
    throw origin === 'node'
      ? usageFailure(
          `the local site is ${names}; to report as ${as}, specify its export with --from DIR`,
        )
      : usageFailure(
          `--as ${as}: the ledger of this site was not specified; available ledgers: ${names}`,
        )
  }
  const [first, second] = ledgers.filter(({ site }) => site !== other)
  if (first && !second) return first
  if (!first) {
    throw usageFailure(
      origin === 'node'
        ? `${other} is the local site; specify another site`
        : `only the ledger of ${other} was specified; the ledger of another site is also required`,
    )
  }
  throw usageFailure(`found the ledgers of ${names}; select one with --as SITE`)
}

/** Throws a failure unless the ledger records the site as a member of the federation. */
export function requireMember(
  site: SiteName,
  members: ReadonlySet<SiteName>,
  ledger: LedgerSource,
): void {
  if (members.has(site)) return
  throw failure(
    'not_found',
    `site ${site} not found in the ledger of ${ledger.site}; known sites: ` +
      [...members].toSorted((a, b) => (a < b ? -1 : 1)).join(', '),
  )
}
