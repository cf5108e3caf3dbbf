// Tests exported ledgers with a single corruption: every byte of a small ledger, a sample of the
// bytes of a multi-tile ledger, and files that are truncated, extended, removed or swapped. None
// may verify.

import { verifyLogs } from '../../cli/verify/verify.ts'
import { assert, suite } from '../harness.ts'
import { exportOf, memoryFiles, type Files } from '../protocol/rules/ledger/exports.ts'
import {
  acceptInput,
  agreedDeal,
  credits,
  federation,
  heldInput,
  holdInput,
  say,
  start,
  tell,
  usageInput,
  type TestSite,
} from '../protocol/rules/ledger/sites.ts'
import { seed } from '../seed.ts'
import { seededRandom } from '../sim/random.ts'
// Only the parts that a change affects are verified again.
import '../sim/signatures.ts'

const t = suite('corrupted ledgers')
const largeEntries = 300
const largeSample = 60

/** Two sites with one paid hold. */
function paid(): [home: TestSite, host: TestSite] {
  const [home, host] = federation('home.example', 'host.example') as [TestSite, TestSite]
  const deal = agreedDeal(home, host)
  const hold = tell(home, host, holdInput(deal, 1_000_000)).sid
  tell(host, home, heldInput(deal, hold))
  const claim = { amount: 500_000, core_s: 1_800, final: 1 } as const
  const usage = tell(host, home, usageInput(deal, hold, claim)).sid
  tell(home, host, acceptInput(deal, hold, { usage, amount: 500_000, final: 1 }))
  return [home, host]
}

/** A log with two tiles of entries and two levels of hashes. */
function large(): TestSite {
  const [home, host] = paid()
  for (let limit = 0; limit < largeEntries; limit++) {
    say(home, { kind: 'credit', to: host.name, at: start, limit: credits(limit) })
  }
  return home
}

/** Fails unless verification detects that the log differs from the export. */
async function found(what: string, ...logs: readonly Files[]): Promise<void> {
  const report = await verifyLogs(logs.map((files, at) => memoryFiles(`log-${at}`, files)))
  const named = report.findings.length + report.unusable.length
  if (report.verdict !== 'holds' && named > 0) return
  // An export is valid without this file, so these two cases can only be noted.
  if (what === 'decided removed' || what === 'an older decided')
    return assert.match(report.notes.join(), 'decisions may be missing')
  assert.ok(false, `${what} was not noticed`)
}

async function holds(...logs: readonly Files[]): Promise<void> {
  const report = await verifyLogs(logs.map((files, at) => memoryFiles(`log-${at}`, files)))
  assert.equal(report.findings, [])
  assert.equal(report.verdict, 'holds')
}

function flipped(files: Files, path: string, at: number, mask: number): Files {
  const bytes = Uint8Array.from(files.get(path) as Uint8Array)
  bytes[at] = (bytes[at] as number) ^ mask
  return new Map(files).set(path, bytes)
}

/** Changes every byte of every file once, flipping the bits that `masksOf` returns. */
async function flipAll(files: Files, masksOf: (at: number) => readonly number[]): Promise<number> {
  let count = 0
  for (const [path, { length }] of files) {
    for (let at = 0; at < length; at++) {
      for (const mask of masksOf(at)) {
        await found(`byte ${at} of ${path} with ${mask} flipped`, flipped(files, path, at, mask))
        count += 1
      }
    }
  }
  return count
}

t('a random bit flip in any byte of a small ledger is detected', async (ctx) => {
  const [home, host] = paid()
  const logs = [await exportOf(home, ctx.tmp()), await exportOf(host, ctx.tmp())] as const
  await holds(...logs)
  const random = seededRandom(seed, 'bits')
  const count = await flipAll(logs[0], () => [1 << random.int(7)])
  process.stdout.write(`  ${count} bits flipped, each found\n`)
})

t('a flip of the highest bit in any byte of a new ledger is detected', async (ctx) => {
  const [, host] = federation('home.example', 'host.example') as [TestSite, TestSite]
  const files = await exportOf(host, ctx.tmp())
  await holds(files)
  const count = await flipAll(files, () => [0x80])
  process.stdout.write(`  ${count} bits flipped, each found\n`)
})

t('changes to random bytes of a multi-tile ledger are detected', async (ctx) => {
  const files = await exportOf(large(), ctx.tmp())
  const names = [...files.keys()].toSorted((a, b) => (a < b ? -1 : 1))
  assert.equal(
    names.map((name) => name.replace(/\.p\/\d+$/, '.p')),
    [
      'checkpoint',
      'decided',
      'tile/0/000',
      'tile/0/001.p',
      'tile/1/000.p',
      'tile/entries/000',
      'tile/entries/001.p',
    ],
  )
  await holds(files)
  const random = seededRandom(seed, 'sample')
  for (let turn = 0; turn < largeSample; turn++) {
    const path = names[turn % names.length] as string
    const at = random.int((files.get(path) as Uint8Array).length)
    const mask = 1 << random.int(8)
    await found(`byte ${at} of ${path} with ${mask} flipped`, flipped(files, path, at, mask))
  }
})

t('truncated, extended and missing files are detected', async (ctx) => {
  const files = await exportOf(large(), ctx.tmp())
  const zeros = new Uint8Array(32)
  let count = 0
  for (const [path, bytes] of files) {
    const { length } = bytes
    const tried: readonly (readonly [string, Uint8Array | undefined])[] = [
      ...[0, 1, Math.floor(length / 2), length - 32, length - 1].map(
        (kept) => [`${path} cut to ${kept} bytes`, bytes.subarray(0, kept)] as const,
      ),
      [`${path} without its first byte`, bytes.subarray(1)],
      [`${path} with a line end more`, Buffer.concat([bytes, Buffer.from('\n')])],
      [`${path} with zeros more`, Buffer.concat([bytes, zeros])],
      [`${path} twice`, Buffer.concat([bytes, bytes])],
      [`${path} behind a byte order mark`, Buffer.concat([Buffer.from('\ufeff'), bytes])],
      [`${path} behind a space`, Buffer.concat([Buffer.from(' '), bytes])],
      [`${path} with zeros at its end`, Buffer.concat([bytes.subarray(0, -32), zeros])],
      [`${path} removed`, undefined],
    ]
    for (const [what, content] of tried) {
      const changed = new Map(files)
      if (content) changed.set(path, content)
      else changed.delete(path)
      await found(what, changed)
      count += 1
    }
  }
  process.stdout.write(`  ${count} files changed, each found\n`)
})

t('swapping two files of a ledger is detected', async (ctx) => {
  const files = await exportOf(large(), ctx.tmp())
  const names = [...files.keys()]
  for (const [at, one] of names.entries()) {
    for (const other of names.slice(at + 1)) {
      const changed = new Map(files)
        .set(one, files.get(other) as Uint8Array)
        .set(other, files.get(one) as Uint8Array)
      await found(`${one} and ${other} exchanged`, changed)
    }
  }
})

t('a file from another ledger or from an older export is detected', async (ctx) => {
  const [home, host] = paid()
  const older = await exportOf(home, ctx.tmp())
  const mirror = await exportOf(host, ctx.tmp())
  await found(
    'all but the checkpoint from another site',
    new Map(mirror).set('checkpoint', older.get('checkpoint') as Uint8Array),
  )
  for (const [path, bytes] of older) {
    const other = mirror.get(path)
    if (other) await found(`${path} of another site`, new Map(older).set(path, other))
    const grown: TestSite = { ...home, tables: copyOf(home) }
    say(grown, { kind: 'credit', to: host.name, at: start, limit: credits(1) })
    const newer = await exportOf(grown, ctx.tmp())
    // A partial tile has its width in its name, so an older one coexists harmlessly with the newer
    // one.
    const mixed = new Map(newer).set(path, bytes)
    if (newer.has(path)) await found(`an older ${path}`, mixed)
    else await holds(mixed)
  }
})

function copyOf(at: TestSite): TestSite['tables'] {
  return new Map([...at.tables].map(([table, records]) => [table, new Map(records)]))
}
