// Checks the whole database in small steps, lists the known damage, and repairs it. It uses no clock
// or I/O of its own, so the simulator can run it.
//
// Invariant: damage stays listed until it is repaired, or until a complete later pass has not found
// it.

import {
  damageOf,
  isCorrupt,
  unknownDamage,
  type Damage,
  type Scan,
} from '../../store/damage/damage.ts'
import { ledgerScan } from '../../store/damage/ledger-check.ts'
import { repairLedger, type RepairSources, type RepairStore } from './repair-ledger.ts'

export interface CheckState {
  readonly pass: number
  /** The index of the current scan, and the position within it. */
  readonly scan: number
  readonly cursor: string
  /** With the pass in which each was last seen. */
  readonly found: readonly (Damage & { readonly pass: number })[]
}

export interface CheckPorts {
  readonly store: RepairStore
  /** Scans that follow that of the ledger. */
  readonly scans?: readonly Scan[]
  /** Returns the copy in memory of a resident record, if it equals what was last committed. */
  resident?(damage: Damage): unknown
  readonly saved?: CheckState | undefined
  save(state: CheckState): void
  /** Called after new damage has been passed to `save`. */
  onFound?(damage: readonly Damage[]): void
}

/** Calls of `step`, `restart` and `repair` must not overlap. */
export interface DamageCheck {
  /** Returns true at the end of a pass. */
  step(): Promise<boolean>
  /** Abandons the current pass for a new one. */
  restart(): void
  report(damage: Damage): void
  damage(): readonly Damage[]
  repair(
    sources: RepairSources,
  ): Promise<{ readonly repaired: number; readonly failures: readonly string[] }>
}

/** Further damage is found again after this has been repaired. */
export const listedMax = 4_096

export function openDamageCheck(ports: CheckPorts): DamageCheck {
  const { store, saved } = ports
  const scans = [ledgerScan(store), ...(ports.scans ?? [])]
  let { pass, scan, cursor } = saved ?? { pass: 0, scan: 0, cursor: '' }
  const found = new Map(saved?.found.map((one) => [idOf(one), one]))
  const save = (): void => ports.save({ pass, scan, cursor, found: [...found.values()] })
  const restart = (): void => void ([pass, scan, cursor] = [pass + 1, 0, ''])
  const note = (all: readonly Damage[]): void => {
    const added: Damage[] = []
    for (const one of all) {
      const damage = found.has(idOf(one)) || found.size < listedMax ? one : unknownDamage
      const known = found.get(idOf(damage))
      found.set(idOf(damage), { ...known, ...damage, pass })
      if (!known) added.push(damage)
    }
    if (added.length === 0) return
    save()
    ports.onFound?.(added)
  }
  return {
    restart,
    report: (damage) => note([damage]),
    damage: () => Array.from(found.values(), ({ pass: _, ...damage }) => damage),
    async step() {
      const part = await scans[scan]?.(cursor).catch((error: unknown) => {
        if (!isCorrupt(error)) throw error
        return { damage: [damageOf(error)], next: undefined }
      })
      note(part?.damage ?? [])
      cursor = part?.next ?? ''
      if (part?.next === undefined) scan++
      const isOver = scan >= scans.length
      if (isOver) {
        for (const [id, one] of found) if (one.pass < pass) found.delete(id)
        restart()
      }
      save()
      return isOver
    },
    async repair(sources) {
      const all = [...found.values()]
      const left = new Set<Damage>(all)
      for (const damage of all) {
        const value = ports.resident?.(damage)
        if (value === undefined) continue
        await store.commit([{ table: damage.table, key: damage.key, value }])
        left.delete(damage)
      }
      const failures = await repairLedger({ store, left }, sources)
      for (const damage of all) if (!left.has(damage)) found.delete(idOf(damage))
      save()
      return { repaired: all.length - left.size, failures }
    },
  }
}

function idOf({ table, key }: Damage): string {
  return `${table} ${key}`
}
