// Extracts the keys of a federation's sites from exported ledgers. Only the statements that define
// keys have their signatures verified, each against the key authorized to sign it.
//
// Invariant: a ledger that does not match its signed checkpoint yields no keys.

import { bundlesOf } from '../../protocol/accounting/verify/bundles.ts'
import type { LogFiles } from '../../protocol/accounting/verify/log-files.ts'
import { readHead } from '../../protocol/accounting/verify/log-head.ts'
import { fromHex, sameBytes } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { verifyNote } from '../../protocol/base/note.ts'
import { openReplay } from '../../protocol/rules/audit/replay.ts'
import { checkNow, type SignatureCheck } from '../../protocol/rules/ledger/entry.ts'
import type { EvidenceContext } from '../../protocol/rules/ledger/evidence.ts'
import { logOrigin, parseStatement } from '../../protocol/rules/ledger/statement.ts'
import type { MemberKeys } from '../../protocol/rules/ledger/tables.ts'

/** These statements alone determine the signing keys of all other statements. */
const keyKinds: ReadonlySet<string> = new Set(['federation', 'genesis', 'key', 'policy'])
const checkKeyKinds: SignatureCheck = (sealed, verifier) =>
  !keyKinds.has(sealed.kind) || checkNow(sealed, verifier)

interface KnownKeys extends EvidenceContext {
  /** The sites whose ledgers were read. */
  readonly sites: readonly SiteName[]
}

/** Throws an error that names the unusable ledger and the reason. */
export async function keysFrom(
  inputs: readonly LogFiles[],
  signal?: AbortSignal,
): Promise<KnownKeys> {
  const logs = []
  for (const files of inputs) logs.push(await keysOfLog(files, signal))
  const [first] = logs
  if (!first) throw new Error('expected at least one ledger')
  const members = new Map<SiteName, MemberKeys>()
  for (const log of logs) {
    if (log.federation !== first.federation) {
      throw new Error(
        `the ledgers of ${first.site} and ${log.site} belong to different federations`,
      )
    }
    for (const [site, keys] of log.members) {
      const known = members.get(site)
      if (!known || isNewer(keys, known)) members.set(site, keys)
    }
  }
  return {
    federation: first.federation,
    founder: first.founder,
    sites: logs.map(({ site }) => site),
    keysOf: (site) => members.get(site),
  }
}

/** Keys are only added, so the record with more changes is the newer one. */
function isNewer(left: MemberKeys, right: MemberKeys): boolean {
  return left.epoch !== right.epoch
    ? left.epoch > right.epoch
    : left.retired.length > right.retired.length
}

async function keysOfLog(files: LogFiles, signal: AbortSignal | undefined) {
  const read = await readHead(files)
  if (read.kind !== 'head') throw new Error(`${files.name}: ${read.detail}`)
  const { site, checkpoint, note } = read.head
  const replay = openReplay(site, checkKeyKinds)
  let founder: SiteName | undefined
  for await (const bundle of bundlesOf(files, checkpoint.size)) {
    signal?.throwIfAborted()
    if (bundle.kind === 'unreadable') throw new Error(`${files.name}: ${bundle.detail}`)
    for (const entry of bundle.entries) {
      founder ??= founderIn(entry)
      replay.leaf(entry)
    }
  }
  const summary = replay.summary()
  if (!summary || !founder)
    throw new Error(`${files.name}: the first entries are not a valid start of a ledger`)
  const { federation, epoch, members } = summary
  const name = logOrigin(site, federation, epoch)
  const isSigned =
    checkpoint.origin === name &&
    verifyNote(note, { name, publicKey: fromHex(summary.logKey) ?? new Uint8Array() })
  if (!isSigned || !sameBytes(replay.head().root, checkpoint.rootHash)) {
    throw new Error(
      `${files.name} does not match its checkpoint; run gridnode audit verify for details`,
    )
  }
  return { site, federation, founder, members }
}

function founderIn(entry: Uint8Array): SiteName | undefined {
  const parsed = parseStatement(Buffer.from(entry).toString('utf8'))
  const statement = parsed.ok ? parsed.value.statement : undefined
  return statement?.kind === 'federation' ? statement.founder : undefined
}
