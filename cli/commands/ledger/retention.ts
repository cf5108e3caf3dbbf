// `gridnode billing ledger snapshot`, `prune`, `digest` and `documents`: truncate the stored ledger, and
// export its supporting records for auditors.

import { writeFile } from 'node:fs/promises'
import { resolve } from 'node:path'
import { dayText } from '../../../protocol/accounting/invoice-document.ts'
import type { DigestResponse } from '../../../protocol/api/ledger.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import { dayMs, parseDurationSeconds, plural } from '../../../protocol/base/units.ts'
import { formatDocument } from '../../../protocol/rules/audit/documents.ts'
import { readDigestRecord } from '../../../protocol/rules/ledger/digest.ts'
import { parseDay } from '../../accounting/period.ts'
import { printResult, type Context } from '../../base/command.ts'
import { exitCodes, failure, usageFailure } from '../../base/failure.ts'
import { itemTable, jsonText } from '../../base/output.ts'
import { jobArgument } from '../../jobs/job-name.ts'
import { writeFailure } from './receipt.ts'

export async function snapshot({ client, terminal, json }: Context): Promise<number> {
  const response = await client().call('POST /v1/ledger/snapshot', { body: {} })
  return printResult(
    { terminal, json },
    response,
    () =>
      `the state after ${plural(response.size, 'entry', 'entries')} is\n  ${response.state}\n` +
      `  statement ${response.sid}\n`,
  )
}

export async function prune(context: Context): Promise<number> {
  const { args, terminal } = context
  const below = args.value('below') ?? ''
  if (!/^[0-9]{1,15}$/.test(below)) {
    throw usageFailure('--below INDEX is required: the first entry to retain')
  }
  const mirrors = args.list('mirror').map((each) => resolve(terminal.cwd, each))
  if (mirrors.length < 2)
    throw usageFailure('--mirror DIR is required twice: two exports of this ledger')
  const retention = args.value('retention')
  const seconds = retention === undefined ? undefined : parseDurationSeconds(retention)
  if (retention !== undefined && seconds === undefined) {
    throw usageFailure(`--retention: expected a duration such as 3650d, got '${retention}'`)
  }
  const response = await context.client().call('POST /v1/ledger/prune', {
    body: {
      below: Number(below),
      mirrors,
      ...(seconds !== undefined && { retention_seconds: seconds }),
    },
  })
  return printResult(
    context,
    response,
    () => `pruned the entries below ${response.below}; they remain in the mirrors\n`,
  )
}

export async function digest(context: Context, arg: string): Promise<number> {
  const { terminal, json } = context
  const day = dayNumber(arg)
  const response = await context.client().call('GET /v1/ledger/digest', { query: { day } })
  if (json) {
    // Prints the format that `gridnode audit verify --documents` reads.
    for (const line of digestLines(response)) await terminal.out.write(`${line}\n`)
    return exitCodes.done
  }
  const rows = response.records.flatMap(({ record }) => {
    const read = readDigestRecord(record)
    return read.ok ? [read.value] : []
  })
  await terminal.out.write(
    `${plural(response.count, 'local task')} on ${dayText(response.day * dayMs)}, root\n` +
      `  ${response.root}\n  statement ${response.sid}\n\n${itemTable(context, rows, [
        { title: 'JOB', cell: (row) => row.job },
        { title: 'USER', shrinkTo: 8, cell: (row) => row.user },
        { title: 'TASK', align: 'right', cell: (row) => String(row.task) },
        { title: 'CORES', align: 'right', cell: (row) => String(row.cores) },
        { title: 'CORE SECONDS', align: 'right', cell: (row) => String(row.core_s) },
        { title: 'END', cell: (row) => `${row.how} ${row.exit_code}` },
      ])}`,
  )
  return exitCodes.done
}

function digestLines({ day, count, root, records }: DigestResponse): string[] {
  return records.flatMap(({ record, proof }, index) => {
    const read = readDigestRecord(record)
    return read.ok
      ? [
          formatDocument({
            kind: 'digest',
            day,
            count,
            index,
            record: read.value,
            proof,
            root: root as Hash,
          }),
        ]
      : []
  })
}

/** Parses a date such as `2025-11-20`, or a number of days since 1970. */
function dayNumber(arg: string): number {
  if (/^[0-9]{1,6}$/.test(arg)) return Number(arg)
  const epochMs = parseDay(arg)
  if (epochMs !== undefined) return epochMs / dayMs
  throw usageFailure(`expected a UTC date such as 2025-11-20, got '${arg}'`)
}

export async function documents(context: Context, arg: string): Promise<number> {
  const { args, terminal, json } = context
  const job = jobArgument(arg)
  const response = await context.client().call('GET /v1/ledger/documents', { query: { job } })
  if (response.lines.length === 0) throw failure('no_documents', response.missing.join('\n'))
  const out = args.value('out')
  const text = response.lines.map((line) => `${line}\n`).join('')
  if (out !== undefined) {
    await writeFile(resolve(terminal.cwd, out), text, { flag: 'wx', mode: 0o600 }).catch(
      writeFailure(out),
    )
  }
  if (json) await terminal.out.write(jsonText(response))
  else if (out === undefined) await terminal.out.write(text)
  else {
    await terminal.out.write(
      `${plural(response.lines.length, 'document')} written to ${out}; verify with: gridnode ` +
        `audit verify --documents ${out} DIR\n`,
    )
  }
  for (const missing of response.missing) await terminal.err.write(`${missing}\n`)
  return exitCodes.done
}
