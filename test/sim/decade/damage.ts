// Damages old records of a ledger, and lets the production check find and repair them.

import { openDamageCheck } from '../../../node/ledger/damage/damage-check.ts'
import { storedCopy } from '../../../node/ledger/damage/log-copies.ts'
import { firstLedgerDamage } from '../../../node/store/damage/ledger-check.ts'
import { StoreError } from '../../../node/store/store-error.ts'
import { unpack } from '../../../protocol/base/record.ts'
import type { Write } from '../../../protocol/base/tables.ts'
import { requireThat } from '../checks/oracle.ts'
import type { DiskCopy } from '../site/disk.ts'
import type { Machine } from '../site/machine.ts'
import { peersOf, record, settle, siteOf, type Federation } from './federation.ts'
import { awaitSuccess, pairWith, submit, trade } from './trade.ts'

/** Stands for a record whose checksum is wrong. */
const unreadable = 'unreadable'

function readerOf(records: (table: string) => ReadonlyMap<string, string> | undefined) {
  return {
    get(table: string, key: string): Promise<unknown> {
      const text = records(table)?.get(key)
      const value = text === undefined ? undefined : unpack(text)
      return value === unreadable
        ? Promise.reject(new StoreError('CORRUPT', `${table} ${key} is damaged`))
        : Promise.resolve(value)
    },
  }
}

export async function damage(federation: Federation, machine: Machine): Promise<void> {
  const { random } = federation
  const { disk } = machine
  const pair = pairWith(federation, machine)
  trade(federation, pair)
  const intact = disk.copy()
  const peers = peersOf(federation, machine).map((peer) => ({
    name: siteOf(peer),
    copy: peer.disk.copy(),
  }))
  const partner = siteOf(pair.home === machine ? pair.host : pair.home)
  const entriesOf = (copy: DiskCopy) => [...copy.get('ledgerEntries')!]
  const shared = new Set(
    entriesOf(peers.find(({ name }) => name === partner)!.copy).map(([, text]) => text),
  )
  const store = {
    ...readerOf((table) => disk.records(table)),
    commit: (writes: readonly Write[]) => Promise.resolve(disk.install(writes)),
  }
  const check = openDamageCheck({ store, save: () => undefined })
  const expect = (condition: boolean, what: string): void =>
    requireThat(
      condition,
      'damage',
      () => `${siteOf(machine)} ${what}: ${JSON.stringify(check.damage())}`,
    )
  const scan = async (): Promise<void> => {
    while (!(await check.step())) continue
  }
  await scan()
  expect(check.damage().length === 0, 'reports damage in an intact ledger')

  const cases = [
    {
      event: 'entries repaired from peers',
      table: 'ledgerEntries',
      sources: peers,
      records: entriesOf(intact).filter(
        ([, text]) => shared.has(text) && /"to":"[^*]/.test(String(unpack(text))),
      ),
    },
    {
      event: 'entries repaired from backups',
      table: 'ledgerEntries',
      sources: [{ name: 'backup', copy: intact }],
      records: entriesOf(intact),
    },
    {
      event: 'tree nodes recomputed',
      table: 'ledgerNodes',
      sources: [],
      records: [...intact.get('ledgerNodes')!].slice(-20),
    },
  ]
  federation.exports.damaged.add(machine)
  for (const { event, table, sources, records } of cases) {
    const [key, text] = random.pick(records)
    const before = unpack(text)
    const changed =
      typeof before === 'string' ? before.replace('"at":', '"at":1') : new Uint8Array(32)
    disk.install([{ table, key, value: random.pick([undefined, unreadable, changed]) }])
    // The site keeps working until the slow check reaches the entry.
    if (sources === peers) awaitSuccess(federation, pair.home, submit(federation, pair))
    expect((await firstLedgerDamage(store)) !== undefined, `would back up ${table} ${key}`)
    await scan()
    expect(check.damage().length > 0, `overlooks ${table} ${key}`)
    const copies = sources.map(({ name, copy }) =>
      storedCopy(
        name,
        readerOf((of) => copy.get(of)),
      ),
    )
    await check.repair({ copies: () => copies, bundlesMax: 64 })
    await scan()
    expect(
      disk.records(table).get(key) === text && check.damage().length === 0,
      `has not repaired ${table} ${key}`,
    )
    record(federation, event, machine)
  }
  federation.exports.damaged.delete(machine)
  settle(federation)
}
