// Tests the check and the repair of a ledger in a real database with damaged files.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  openDamageCheck,
  type CheckState,
  type DamageCheck,
} from '../../../node/ledger/damage/damage-check.ts'
import { storedCopy, type LogCopy } from '../../../node/ledger/damage/log-copies.ts'
import { dropEntries } from '../../../node/ledger/prune.ts'
import { checkedReads } from '../../../node/store/damage/checked-reads.ts'
import type { Damage } from '../../../node/store/damage/damage.ts'
import { salvage } from '../../../node/store/damage/salvage.ts'
import { checkTable, tableFiles } from '../../../node/store/damage/table-check.ts'
import { blockEntries } from '../../../node/store/damage/table-format.ts'
import { openStore, type Store } from '../../../node/store/level.ts'
import { entryKey, nodeKey, numberKey } from '../../../protocol/rules/ledger/tables.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { readingStore } from '../../protocol/rules/ledger/exports.ts'
import {
  credits,
  federation,
  start,
  tell,
  type TestSite,
} from '../../protocol/rules/ledger/sites.ts'
import { seed } from '../../seed.ts'
import { seededRandom } from '../../sim/random.ts'
import { harm } from '../store/bit-flips.ts'

const t = suite('damaged ledger records')

const [own, peer, third] = federation('own.example', 'peer.example', 'third.example') as [
  TestSite,
  TestSite,
  TestSite,
]
for (let step = 1; step <= 270; step++) {
  for (const to of [third, own])
    tell(peer, to, { kind: 'credit', to: to.name, at: start + step, limit: credits(step) })
}
const peerCopy = storedCopy(peer.name, readingStore(peer))
const ownCopy = storedCopy('export', readingStore(own))
const entry = (index: number) => ['ledgerEntries', entryKey(index)] as const
const node = (level: number, index: number) => ['ledgerNodes', nodeKey(level, index)] as const
const number = (n: number) =>
  ['ledgerNumbers', numberKey(peer.name, own.name, { e: 1, n })] as const

async function created(ctx: Context): Promise<string> {
  const path = join(ctx.tmp(), 'db')
  const store = await openStore(path)
  await store.commit(
    [...own.tables].flatMap(([table, records]) =>
      [...records].map(([key, value]) => ({ table, key, value })),
    ),
  )
  await store.close()
  return path
}

async function opened(ctx: Context, path: string): Promise<Store> {
  const store = await openStore(path, { allowDamage: true })
  ctx.after(() => store.close())
  return store
}

async function without(ctx: Context, ...lost: (readonly [string, string])[]): Promise<Store> {
  const store = await opened(ctx, await created(ctx))
  await store.commit(lost.map(([table, key]) => ({ table, key, value: undefined })))
  return store
}

async function checked(store: Store): Promise<DamageCheck> {
  const check = openDamageCheck({
    store,
    scans: [store.inspection!.records, store.inspection!.files],
    save() {},
  })
  for (let isOver = false; !isOver;) isOver = await check.step()
  return check
}

async function repaired(store: Store, ...copies: LogCopy[]): Promise<readonly Damage[]> {
  await (await checked(store)).repair({ copies: () => copies, bundlesMax: 2 })
  return (await checked(store)).damage()
}

async function assertComplete(store: Pick<Store, 'range'>): Promise<void> {
  const found: unknown[] = []
  for await (const one of store.range('ledgerEntries', entryKey(0), entryKey(999))) found.push(one)
  assert.equal(found, [...own.tables.get('ledgerEntries')!])
}

/** Also rebuilds the database if that is needed, and returns whether it was. */
async function recovered(ctx: Context, source: string): Promise<boolean> {
  const store = await openStore(source, { allowDamage: true })
  await assert.rejects(store.copyTo(`${source}.backup`), /damaged/)
  const needsRebuild = (await repaired(store, peerCopy)).length > 0
  await assertComplete(checkedReads(store, () => {}))
  await store.close()
  const path = needsRebuild ? await rebuilt(source) : source
  await assertRepairable(await opened(ctx, path), `${source}.good`)
  return needsRebuild
}

async function rebuilt(source: string): Promise<string> {
  await salvage({ source, scratch: `${source}.scratch` }, `${source}.new`)
  return `${source}.new`
}

async function assertRepairable(store: Store, backup: string): Promise<void> {
  assert.equal(await repaired(store, peerCopy), [])
  await assertComplete(store)
  await store.copyTo(backup)
}

for (const how of ['value', 'key', 'block', 'zeros'] as const) {
  t(`damage of kind ${how} fails a backup, and is repaired from the counterparty`, async (ctx) => {
    const path = await created(ctx)
    await harm(path, entry(200), how)
    assert.equal(await recovered(ctx, path), how !== 'value')
  })
}

async function decodingErrors(path: string): Promise<unknown[]> {
  return (await tableFiles(path)).flatMap((name) => {
    const file = readFileSync(join(path, name))
    try {
      for (const block of checkTable(file).blocks) Array.from(blockEntries(file, block))
      return []
    } catch (error) {
      return [error]
    }
  })
}

/** Returns the errors of the blocks that could not be decoded. */
async function recoverFromFlips(ctx: Context, from: number): Promise<unknown[]> {
  const random = seededRandom(from, 'flips')
  const all: unknown[] = []
  for (let round = 0; round < 4; round++) {
    const [path, at] = [await created(ctx), random.between(100, 150)]
    await harm(path, random.pick([entry(at), node(0, at), number(at)]), (block) => {
      block[random.int(block.length)]! ^= 1 << random.int(8)
    })
    const errors = await decodingErrors(path)
    all.push(...errors)
    if (errors.length === 0) {
      await recovered(ctx, path)
      continue
    }
    // LevelDB may abort when it reads such a block.
    await assert.rejects(openStore(path), /the database file .* is damaged/)
    await assertRepairable(await opened(ctx, await rebuilt(path)), `${path}.good`)
  }
  return all
}

t('random bit flips in entries, nodes and numbers are found and repaired', async (ctx) => {
  await recoverFromFlips(ctx, seed)
})

t('a rebuild recovers from a block on which LevelDB aborts', async (ctx) => {
  assert.ok((await recoverFromFlips(ctx, 584_553_364)).length > 0)
})

t('a flipped bit in the filter or the index of a file is found', async (ctx) => {
  const path = await created(ctx)
  await (await openStore(path)).close()
  const file = readFileSync(join(path, (await tableFiles(path))[0]!))
  assert.equal(checkTable(file), { blocks: [] })
  const parts = new Set<string>()
  for (let at = file.length - 49; !parts.has('data'); at -= 97) {
    const { blocks, part } = checkTable(Buffer.from(file.with(at, file[at]! ^ 1)))
    parts.add(part ?? (blocks.length > 0 ? 'data' : 'nothing'))
  }
  assert.equal([...parts], ['index', 'filter', 'data'])
})

t('a missing entry fails backups and reads, which report it', async (ctx) => {
  const store = await without(ctx, entry(100))
  const met: string[] = []
  const reads = checkedReads(store, ({ key }) => met.push(key))
  await assert.rejects(store.copyTo(join(ctx.tmp(), 'copy')), /ledger entry 100 is damaged/)
  await assert.rejects(reads.get(...entry(100)), /ledger entry 100 is damaged/)
  await assert.rejects(assertComplete(reads), /ledger entry 100 is damaged/)
  assert.equal(await reads.get(...entry(900)), undefined)
  assert.equal(met, [entryKey(100), entryKey(100)])
})

t('another validly signed statement is never accepted, even without the leaf hash', async (ctx) => {
  const store = await without(ctx, entry(100), node(0, 100), node(8, 0))
  const down: LogCopy = { name: 'down', open: () => Promise.reject(new Error('down')) }
  assert.equal((await repaired(store, storedCopy('third', readingStore(third)))).length, 2)
  assert.equal(await store.get(...entry(100)), undefined)
  assert.equal(await repaired(store, down, peerCopy), [])
  await assertComplete(store)
})

t('pruned entries are not damage, and their lost hashes come from an export', async (ctx) => {
  const store = await without(ctx, node(0, 20), node(0, 21))
  await store.commit([{ table: 'pruned', key: 'own', value: { below: 256 } }])
  await dropEntries({ ...store, ...checkedReads(store, () => {}) }, 256)
  assert.equal((await repaired(store)).length, 2)
  assert.equal(await repaired(store, ownCopy), [])
  assert.equal(await store.get(...entry(20)), undefined)
})

t('the check resumes at its saved position with its findings', async (ctx) => {
  const store = await without(ctx, entry(100), entry(260))
  let saved: CheckState | undefined
  const restarted = (): DamageCheck =>
    openDamageCheck({ store, saved, save: (state) => (saved = state) })
  assert.equal([await restarted().step(), restarted().damage().length], [false, 1])
  assert.equal([await restarted().step(), restarted().damage().length], [true, 2])
})
