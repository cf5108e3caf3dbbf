// `gridnode audit evidence`: lists the daemon's stored evidence that a site has misbehaved. `check`
// verifies an evidence document offline, using the keys in exported ledgers.

import { open, writeFile } from 'node:fs/promises'
import { resolve } from 'node:path'
import { buffer } from 'node:stream/consumers'
import type { EvidenceRow } from '../../../protocol/api/evidence.ts'
import { shellWord } from '../../../protocol/base/shell-word.ts'
import {
  checkEvidence,
  evidenceBytesMax,
  type ProvenMisbehavior,
} from '../../../protocol/rules/ledger/evidence.ts'
import { printResult, wrap, type Command, type Context } from '../../base/command.ts'
import { CommandFailure, exitCodes, failure, messageOf, usageFailure } from '../../base/failure.ts'
import { instant, itemTable, printable } from '../../base/output.ts'
import { openInterrupt } from '../../base/terminal.ts'
import { keysFrom } from '../../verify/known-keys.ts'
import { findLogs } from '../../verify/log-files.ts'

export const evidence: Command = {
  usage: ['[options] [SITE|ID]', 'check FILE --ledger DIR...'],
  about:
    'Lists evidence that a site has misbehaved, in the form of contradictory statements signed ' +
    'by that site. The daemon detects such evidence or receives it from peers, verifies it ' +
    "independently, and grants the site no new credit. Existing debts remain. 'check' verifies " +
    'an evidence document offline, using the keys in exported ledgers.',
  options: {
    export: { kind: 'value', value: 'FILE', help: 'write the selected document to FILE' },
    ledger: {
      kind: 'list',
      value: 'DIR',
      help: 'check: an exported ledger, or a directory of them',
    },
  },
  examples: [
    ['gridnode audit evidence', 'list all known evidence'],
    [
      'gridnode audit evidence b.example --export evidence.json',
      'export a document for an auditor',
    ],
    ['gridnode audit evidence check evidence.json --ledger ledgers', 'verify a document offline'],
    ['gridnode billing ledger credit b.example 100', 'grant the site credit again'],
  ],
  notes: 'Exit codes of check: 0 the evidence is valid, 1 it is not.',
  run: runEvidence,
}

async function runEvidence(context: Context): Promise<number> {
  const { args } = context
  const [arg, ...more] = args.words
  if (arg === 'check') return check(context, more)
  if (more.length > 0) throw usageFailure(`expected one site or id, got ${args.words.join(' ')}`)
  if (args.list('ledger').length > 0) {
    throw usageFailure(
      '--ledger is valid only with: gridnode audit evidence check FILE --ledger DIR...',
    )
  }
  return list(context, arg)
}

async function list(context: Context, arg: string | undefined): Promise<number> {
  const { args } = context
  const all = await context.client().call('GET /v1/evidence')
  const rows =
    arg === undefined
      ? all
      : all.filter(
          ({ id, accused }) =>
            accused === arg || (/^[0-9a-f]{4,64}$/.test(arg) && id.startsWith(arg)),
        )
  if (arg !== undefined && rows.length === 0) {
    throw failure(
      'not_found',
      `no evidence found for '${arg}'; run 'gridnode audit evidence' to list all of it`,
    )
  }
  const file = args.value('export')
  if (file !== undefined) return exportDocument(context, rows, file)
  return printResult(context, rows, () => rowsText(context, rows))
}

function rowsText(context: Context, rows: readonly EvidenceRow[]): string {
  const { terminal } = context
  if (rows.length === 0) return 'no evidence against any site\n'
  const width = Math.min(terminal.out.columns(), 100)
  const head = itemTable(context, rows, [
    { title: 'ID', cell: (row) => row.id.slice(0, 12) },
    { title: 'SITE', shrinkTo: 10, cell: (row) => row.accused },
    { title: 'EPOCH', align: 'right', cell: (row) => String(row.epoch) },
    { title: 'PROOF', cell: (row) => row.kind },
    { title: 'SINCE', cell: (row) => instant(row.epochMs) },
    { title: 'FOUND BY', shrinkTo: 8, cell: (row) => row.from || 'this site' },
    { title: 'CREDIT', cell: (row) => (row.frozen ? 'frozen' : 'granted') },
  ])
  const lines = rows.flatMap((row) =>
    wrap(printable(`${row.id.slice(0, 12)}: ${row.accused} ${row.what}`), width),
  )
  return `${head}${lines.map((line) => `${line}\n`).join('')}`
}

async function exportDocument(
  { terminal, json, client }: Context,
  rows: readonly EvidenceRow[],
  file: string,
): Promise<number> {
  const [row, second] = rows
  if (!row || second) {
    throw usageFailure(
      `--export requires exactly one document, but ${rows.length} match; specify an id`,
    )
  }
  const response = await client().call('GET /v1/evidence/:hash', { hash: row.id })
  const path = resolve(terminal.cwd, file)
  await writeFile(path, response.document, { flag: 'wx' }).catch((error: unknown) => {
    throw failure('conflict', `cannot write ${path}: ${messageOf(error)}; choose another file name`)
  })
  return printResult(
    { terminal, json },
    { id: row.id, file: path },
    () =>
      `${path}\nverify it with: gridnode audit evidence check ${shellWord(file)} --ledger DIR\n`,
  )
}

async function check(context: Context, positionals: readonly string[]): Promise<number> {
  const { args, terminal } = context
  const directories = args.list('ledger')
  const [file, ...more] = positionals
  if (file === undefined || more.length > 0 || directories.length === 0) {
    throw usageFailure('expected: gridnode audit evidence check FILE --ledger DIR...')
  }
  const document = await readDocument(resolve(terminal.cwd, file))
  const inputs = await findLogs(directories.map((arg) => resolve(terminal.cwd, arg)))
  using interrupt = openInterrupt(terminal)
  try {
    const keys = await keysFrom(inputs, interrupt.signal)
    const checked = checkEvidence(document, keys)
    if (!checked.ok) {
      const { reason, detail } = checked.refusal
      throw failure(
        reason,
        `${file} is not valid evidence according to the ledgers of ${keys.sites.join(', ')}: ` +
          detail,
      )
    }
    return await printResult(context, checked.value, () => proofText(context, checked.value))
  } catch (error) {
    if (interrupt.signal.aborted) return exitCodes.interrupted
    if (error instanceof CommandFailure) throw error
    throw failure('unverified', messageOf(error))
  }
}

function proofText({ style }: Context, proof: ProvenMisbehavior): string {
  return (
    `${style.bold(proof.accused)} misbehaved in epoch ` +
    `${proof.epoch}: it ${printable(proof.what)}\n  ` +
    `proof ${proof.kind}, document ${proof.doc}\n`
  )
}

/** Reads a document and removes its trailing newline. */
async function readDocument(path: string): Promise<string> {
  const handle = await open(path).catch((error: unknown) => {
    throw failure('not_found', `cannot read ${path}: ${messageOf(error)}`)
  })
  const bytes = await buffer(handle.createReadStream({ end: evidenceBytesMax + 1 }))
  return bytes.toString().replace(/\n$/, '')
}
