// `gridnode audit receipt`: retrieves the proof that a statement of this site is in its
// recipient's ledger, or verifies such a proof offline.

import { writeFile } from 'node:fs/promises'
import { resolve } from 'node:path'
import { readAtMost } from '../../../node/system/bounded-read.ts'
import type { LogFiles } from '../../../protocol/accounting/verify/log-files.ts'
import { readHead } from '../../../protocol/accounting/verify/log-head.ts'
import { openTreeFiles } from '../../../protocol/accounting/verify/tree-files.ts'
import { parseCheckpoint, type Checkpoint } from '../../../protocol/base/checkpoint.ts'
import { sameBytes } from '../../../protocol/base/crypto.ts'
import { parseSiteName } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import {
  parseTlogProof,
  proofFileBounds,
  verifyTlogProof,
} from '../../../protocol/base/tlog-proof.ts'
import { logVerifier } from '../../../protocol/rules/ledger/keys.ts'
import { parseStatement } from '../../../protocol/rules/ledger/statement.ts'
import { printResult, type Command, type Context } from '../../base/command.ts'
import { exitCodes, failure, messageOf, usageFailure } from '../../base/failure.ts'
import { keysFrom } from '../../verify/known-keys.ts'
import { findLogs } from '../../verify/log-files.ts'

/** Suffix of the file next to a receipt that contains the signed entry. */
const entrySuffix = '.entry'

export const receipt: Command = {
  usage: ['SID|INDEX [--out FILE]', 'check FILE --ledger DIR...'],
  about:
    "Prints the proof that a statement of this site is in the recipient's ledger, given the " +
    "statement's id or its index in the local ledger. 'check' verifies such a proof offline.",
  options: {
    out: { kind: 'value', value: 'FILE', help: 'write to FILE, and the entry to FILE.entry' },
    ledger: { kind: 'list', value: 'DIR', help: 'check: exported ledgers that contain the keys' },
  },
  examples: [
    ['gridnode audit receipt 41 --out hold.proof', 'save a receipt, for example for an arbiter'],
    ['gridnode audit receipt check hold.proof --ledger ledgers', 'verify a receipt offline'],
  ],
  run: (context) => runReceipt(context, context.args.words),
}

export async function runReceipt(
  context: Context,
  positionals: readonly string[],
): Promise<number> {
  const [arg, file, ...more] = positionals
  if (arg === 'check' && file !== undefined && more.length === 0) return check(context, file)
  if (arg === undefined || file !== undefined || arg === 'check') {
    throw usageFailure(
      "expected 'audit receipt SID|INDEX' or 'audit receipt check FILE --ledger DIR'",
    )
  }
  return show(context, arg)
}

async function show(context: Context, entry: string): Promise<number> {
  const { args, terminal } = context
  if (!/^([0-9a-f]{64}|[0-9]{1,15})$/.test(entry)) {
    throw usageFailure(`expected a statement id or an entry index, got '${entry}'`)
  }
  const response = await context.client().call('GET /v1/ledger/receipt', { query: { entry } })
  const out = args.value('out')
  if (out !== undefined) {
    const path = resolve(terminal.cwd, out)
    await writeFile(path, response.proof, { flag: 'wx' }).catch(writeFailure(out))
    await writeFile(`${path}${entrySuffix}`, response.note, { flag: 'wx' }).catch(writeFailure(out))
  }
  const heading =
    `${response.kind} ${response.sid}\n  entry ${response.index} here, entry ` +
    `${response.siteIndex} of ${response.site}\n`
  const where =
    out === undefined ? `\n${response.proof}` : `  written to ${out} and ${out}${entrySuffix}\n`
  return printResult(context, response, () => `${heading}${where}`)
}

export function writeFailure(out: string): (cause: unknown) => never {
  return (cause) => {
    const why = messageOf(cause)
    throw failure('exists', `cannot write ${out}: ${why}; specify a file that does not exist`)
  }
}

interface Checked {
  readonly kind: string
  readonly sid: string
  readonly site: string
  readonly index: number
  readonly size: number
  /** Whether the head was also compared with that site's ledger. */
  readonly compared: boolean
}

async function check(context: Context, file: string): Promise<number> {
  const { args, terminal } = context
  const ledgers = args.list('ledger')
  if (ledgers.length === 0) {
    throw usageFailure('--ledger DIR is required: an exported ledger that contains the keys')
  }
  const path = resolve(terminal.cwd, file)
  const proof = readSmall(path, proofFileBounds.bytesMax)
  const entry = readSmall(`${path}${entrySuffix}`, limits.statementBytes)
  const inputs = await findLogs(ledgers.map((each) => resolve(terminal.cwd, each)))
  const checked = await checkReceipt({ proof, entry }, inputs)
  if (!checked.ok) {
    const { detail } = checked.refusal
    await printResult(context, { holds: false, detail }, () => `invalid receipt: ${detail}\n`)
    return exitCodes.failed
  }
  const { kind, sid, site, index, size, compared } = checked.value
  const text =
    `${kind} ${sid}\n  is entry ${index} of ${site}, under its signed head of ${size} entries\n` +
    (compared ? "  the head is consistent with the site's exported ledger\n" : '')
  return printResult(context, { holds: true, ...checked.value }, () => text)
}

export async function checkReceipt(
  given: { readonly proof: string; readonly entry: string },
  inputs: readonly LogFiles[],
): Promise<Outcome<Checked, { readonly detail: string }>> {
  const proof = parseTlogProof(given.proof, proofFileBounds)
  if (!proof.ok) return refuse({ detail: `the file is not a tlog-proof: ${proof.refusal.detail}` })
  const parsed = parseStatement(given.entry)
  if (!parsed.ok) return refuse({ detail: 'the accompanying entry is not a valid statement' })
  const checkpoint = parseCheckpoint(proof.value.note.text)
  const [name = '', , , e = ''] = checkpoint.ok ? checkpoint.value.origin.split('/') : []
  const site = parseSiteName(name)
  const { federation: fed, keysOf } = await keysFrom(inputs)
  const keys = site && keysOf(site)
  const log = keys && logVerifier(keys, site, { fed, epoch: Number(e.slice(1)) })
  if (!site || !log)
    return refuse({ detail: `these ledgers do not contain the log key of ${name}` })
  const proven = verifyTlogProof(proof.value, { leaf: Buffer.from(given.entry), log })
  if (!proven.ok) return refuse({ detail: proven.refusal.detail })
  const { index, checkpoint: head } = proven.value
  const compared = await compare(inputs, head)
  if (compared === 'other') {
    return refuse({
      detail:
        `the head in the receipt is inconsistent with the ledger of ${site}; together they ` +
        'prove that the site equivocated',
    })
  }
  const {
    statement: { kind },
    sid,
  } = parsed.value
  return ok({ kind, sid, site, index, size: head.size, compared: compared === 'same' })
}

/**
 * Compares the receipt's head with an export of the same ledger, if a long enough one is available.
 */
async function compare(
  inputs: readonly LogFiles[],
  head: Checkpoint,
): Promise<'same' | 'other' | 'unknown'> {
  for (const files of inputs) {
    const read = await readHead(files)
    if (read.kind !== 'head') continue
    const { origin, size } = read.head.checkpoint
    if (origin !== head.origin || size < head.size) continue
    const root = await openTreeFiles(files, size).rootAt(head.size)
    if (root) return sameBytes(root, head.rootHash) ? 'same' : 'other'
  }
  return 'unknown'
}

function readSmall(path: string, bytesMax: number): string {
  let read
  try {
    read = readAtMost(path, bytesMax)
  } catch (cause) {
    const why = messageOf(cause)
    throw failure(
      'not_found',
      `cannot read ${path}: ${why}; a receipt consists of FILE and FILE${entrySuffix}, as ` +
        "written by 'gridnode audit receipt --out FILE'",
    )
  }
  if ('tooLarge' in read) throw failure('too_large', `${path} is too large for a receipt`)
  return read.bytes.toString()
}
