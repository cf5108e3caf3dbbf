// Damages the files of a closed database: they are truncated, zeroed, flipped, removed, or all
// replaced by an older copy. The store either opens with every acknowledged entry or refuses to
// open.
//
// The commit count beside the database is not synced, so it may lag after a power failure. All
// damage is therefore also tested without it. LevelDB may then lose the newest commits unnoticed,
// but never an entry that the mark covers: no entry of a published checkpoint is ever reissued. A
// peer detects any other loss from its count of our statements ([DELIVER-3]).

import { spawn, type ChildProcess } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { StoreError } from '../../node/store/store-error.ts'
import { assert, suite } from '../harness.ts'
import { seed } from '../seed.ts'
import { seededRandom } from '../sim/random.ts'
import { goesOn } from './histories.ts'
import type { Attempt, Outcome } from './programs/try-damage.ts'
import { openWriter, type Told } from './writer.ts'

const t = suite('damaged database files')
const flipsPerFile = 20
const blockBytes = 512
const program = join(import.meta.dirname, 'programs', 'try-damage.ts')
/** The child process that runs the attempts in turn. LevelDB must not abort it. */
const trials: { child?: ChildProcess } = {}

t.after(() => {
  trials.child?.stdin?.end()
})

interface History {
  readonly source: string
  /** The database before the last start, and what had been acknowledged by then. */
  readonly older: string
  readonly told: readonly Told[]
}

interface Damage {
  readonly what: string
  do(directory: string): void
}

type Ending =
  /** The damage was detected while opening. */
  | { readonly kind: 'closed'; readonly error: Said }
  /** The damage was detected when the ledger's entries were read. The head was correct. */
  | { readonly kind: 'unreadable'; readonly error: Said }
  | { readonly kind: 'continued'; readonly size: number }

type Said = Pick<StoreError, 'code' | 'message'>

/** Creates tables and a write-ahead log that has a mark in the middle and statements after it. */
async function history(scratch: string): Promise<History> {
  const source = join(scratch, 'source')
  const older = join(scratch, 'older')
  const told: Told[] = []
  mkdirSync(source)
  const session = async (first: number, marksAt: number): Promise<void> => {
    const writer = await openWriter(source)
    for (let turn = 0; turn < 6; turn++) {
      await writer.say(first + turn)
      told.push({ kind: 'committed', ...writer.head() })
      if (turn !== marksAt) continue
      writer.mark()
      told.push({ kind: 'marked', ...writer.head() })
    }
    await writer.close()
  }
  await session(100, 5)
  await session(200, 1)
  cpSync(join(source, 'db'), older, { recursive: true })
  await session(300, 2)
  return { source, older, told }
}

function lastOf(told: readonly Told[], kind?: Told['kind']): number {
  return Math.max(...told.filter((one) => !kind || one.kind === kind).map(({ size }) => size))
}

async function tryDamage(
  directory: string,
  told: readonly Told[],
  scratch: string,
): Promise<Ending> {
  const own = join(scratch, 'trials')
  mkdirSync(own, { recursive: true })
  const line = `${JSON.stringify({ directory, told, scratch: own } satisfies Attempt)}\n`
  trials.child ??= spawn(process.execPath, [program], { stdio: ['pipe', 'pipe', 'ignore'] })
  const { child } = trials
  const outcome = await new Promise<Outcome | undefined>((resolve) => {
    const lines = createInterface({ input: child.stdout! })
    lines.once('line', (text) => {
      lines.close()
      resolve(JSON.parse(text) as Outcome)
    })
    child.once('exit', () => resolve(undefined))
    child.stdin!.write(line)
  })
  child.removeAllListeners('exit')
  if (!outcome) throw new Error(`the process has ended with ${child.signalCode}`)
  if (outcome.kind === 'failed') throw new Error(outcome.message)
  if (outcome.kind === 'continued') return outcome
  const { kind, code, message } = outcome
  return { kind, error: { code: code as StoreError['code'], message } }
}

function damagesTo(source: string): Damage[] {
  const random = seededRandom(seed, 'places')
  const database = join(source, 'db')
  const files = [
    'ledger.mark',
    ...readdirSync(database)
      .toSorted((a, b) => (a < b ? -1 : 1))
      .filter((name) => !['LOCK', 'LOG', 'LOG.old'].includes(name))
      .map((name) => `db/${name}`),
  ]
  return files.flatMap((name) => {
    const { length } = readFileSync(join(source, name))
    const cuts = [0, 1, length >> 2, length >> 1, length - (length >> 2), length - 1]
    const blocks = [0, length >> 2, length >> 1, Math.max(0, length - blockBytes)]
    const flips = Array.from({ length: Math.min(flipsPerFile, length) }, () => ({
      at: random.int(length),
      mask: 1 << random.int(8),
    }))
    const change = (what: string, to: (bytes: Buffer) => Uint8Array): Damage => ({
      what: `${name} ${what}`,
      do: (directory) => {
        const path = join(directory, name)
        writeFileSync(path, to(readFileSync(path)))
      },
    })
    return [
      { what: `${name} removed`, do: (directory: string) => rmSync(join(directory, name)) },
      ...[...new Set(cuts)].map((kept) =>
        change(`cut to ${kept} of ${length} bytes`, (bytes) => bytes.subarray(0, kept)),
      ),
      ...[...new Set(blocks)].map((at) =>
        change(`with zeros from ${at} on`, (bytes) =>
          bytes.fill(0, at, Math.min(length, at + blockBytes)),
        ),
      ),
      ...flips.map(({ at, mask }) =>
        change(`with byte ${at} flipped by ${mask}`, (bytes) => {
          bytes[at] = (bytes[at] as number) ^ mask
          return bytes
        }),
      ),
    ]
  })
}

for (const counted of [true, false]) {
  const name = counted
    ? 'a damaged file is found, or has harmed nothing'
    : 'without the count of commits, nothing that was shown by a mark is lost'
  t(name, async (ctx) => {
    const scratch = ctx.tmp()
    const { source, told } = await history(scratch)
    const marked = lastOf(told, 'marked')
    const wanted = counted ? told : told.filter(({ size }) => size <= marked)
    const endings: Ending[] = []
    for (const { what, do: damage } of damagesTo(source)) {
      const directory = join(scratch, 'damaged')
      cpSync(source, directory, { recursive: true })
      if (!counted) rmSync(join(directory, 'db.commits'))
      damage(directory)
      const ending = await tryDamage(directory, wanted, scratch).catch((cause: unknown) => {
        throw new Error(`${what}: ${String(cause)}`, { cause })
      })
      if ('error' in ending) requireClear(what, ending.error)
      if (ending.kind === 'closed') assert.ok(!existsSync(join(directory, 'db.opening')))
      endings.push(ending)
      rmSync(directory, { recursive: true })
    }
    const last = lastOf(told)
    const closed = endings.filter(({ kind }) => kind === 'closed').length
    const unreadable = endings.filter(({ kind }) => kind === 'unreadable').length
    const harmless = endings.filter(({ kind }) => kind === 'continued').length
    const shorter = endings.filter((one) => one.kind === 'continued' && one.size < last).length
    process.stdout.write(
      `  ${endings.length} damages: ${closed} kept it closed, ${unreadable} ` +
        `were found when entries were read, ${harmless} harmed ` +
        `no acknowledged entry (${shorter} lost unmarked entries at the end)\n`,
    )
    assert.ok(closed > 0)
    assert.equal(shorter > 0, !counted)
  })
}

/** The error message names a file or directory, and states what to do. */
function requireClear(what: string, { code, message }: Said): void {
  assert.ok(code === 'QUARANTINE' || code === 'CORRUPT', `${what}: ${code}: ${message}`)
  assert.match(message, /damaged|missing|has lost|only \d+|published/)
}

t(
  'an outdated copy of the database is refused, even if ledger.mark or db.commits is missing',
  async (ctx) => {
    const scratch = ctx.tmp()
    const { source, older, told } = await history(scratch)
    for (const without of ['', 'db.commits', 'ledger.mark']) {
      const directory = join(scratch, `without-${without}`)
      cpSync(source, directory, { recursive: true })
      rmSync(join(directory, 'db'), { recursive: true })
      cpSync(older, join(directory, 'db'), { recursive: true })
      if (without !== '') rmSync(join(directory, without))
      const ending = await tryDamage(directory, told, scratch)
      assert.ok(ending.kind === 'closed' && ending.error.code === 'QUARANTINE')
      assert.match(ending.error.message, /Restore the newest copy of db/)
      // The attempt changed nothing, so the newest copy still opens and continues.
      rmSync(join(directory, 'db'), { recursive: true })
      cpSync(join(source, 'db'), join(directory, 'db'), { recursive: true })
      await goesOn(directory, told, scratch)
    }
  },
)

t('refusing to open a damaged database leaves its files unchanged', async (ctx) => {
  const scratch = ctx.tmp()
  const { source, told } = await history(scratch)
  const log = readdirSync(join(source, 'db')).find((name) => name.endsWith('.log')) as string
  const path = join(source, 'db', log)
  const whole = readFileSync(path)
  writeFileSync(path, Buffer.from(whole).fill(0, whole.length >> 1))
  const before = contentsOf(join(source, 'db'))
  for (let turn = 0; turn < 2; turn++) {
    const ending = await tryDamage(source, told, scratch)
    assert.ok(ending.kind === 'closed')
    assert.equal(contentsOf(join(source, 'db')), before)
  }
  writeFileSync(path, whole)
  await goesOn(source, told, scratch)
})

t(
  'a site whose database is missing refuses to start instead of creating a new ledger',
  async (ctx) => {
    const scratch = ctx.tmp()
    const { source, told } = await history(scratch)
    rmSync(join(source, 'db'), { recursive: true })
    const ending = await tryDamage(source, told, scratch)
    assert.ok(ending.kind === 'closed' && ending.error.code === 'QUARANTINE')
  },
)

t('a database opens intact after the previous attempt to open it was killed', async (ctx) => {
  const scratch = ctx.tmp()
  const { source, told } = await history(scratch)
  const database = join(source, 'db')
  // Simulates a kill between the two renames that restore the files.
  cpSync(database, join(source, 'db.opening'), { recursive: true })
  rmSync(database, { recursive: true })
  assert.ok((await goesOn(source, told, scratch)) >= lastOf(told))
  assert.ok(!existsSync(join(source, 'db.opening')))
})

function contentsOf(directory: string): Map<string, string> {
  return new Map(
    readdirSync(directory)
      .filter((name) => !/^LO(CK|G|G\.old)$/.test(name))
      .toSorted((a, b) => (a < b ? -1 : 1))
      .map((name) => [name, readFileSync(join(directory, name)).toString('base64')]),
  )
}
