// Runs the background check of the database in the daemon, and repairs what it or any read finds.
//
// Invariants: one step or repair runs at a time. Only monotonic time is used.

import type { RepairResponse } from '../../../protocol/api/health.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { dayMs, hourMs, minuteMs } from '../../../protocol/base/units.ts'
import {
  openDamageCheck,
  type CheckState,
  type DamageCheck,
} from '../../ledger/damage/damage-check.ts'
import type { Network } from '../../net/interface.ts'
import {
  describeDamage,
  firstDamage,
  rebuildSteps,
  type Damage,
} from '../../store/damage/damage.ts'
import { positionOf } from '../../store/damage/ledger-check.ts'
import type { Store } from '../../store/level.ts'
import { clock, type Timer } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import { readCheckState, writeCheckState } from './check-file.ts'
import { repairCopies } from './repair-sources.ts'

interface WatchParts {
  readonly directory: string
  readonly store: Store
  readonly tables: Tables
  readonly logger: Logger
}

type Fetching = Pick<Network, 'fetch'>

const stepMs = 2_000
const retryMsMin = 10_000
const retryMsMax = 6 * hourMs
/** Each failed attempt doubles the part of a log that the next one searches. */
const bundlesMin = 16
const bundlesMax = 1_024
const roundsMax = 16
const shownMax = 20

export class DamageWatch {
  readonly #parts: WatchParts
  readonly #stopping = new AbortController()
  readonly #requested = new Map<string, Promise<RepairResponse>>()
  #check!: DamageCheck
  #network: Fetching | undefined
  #timer: Timer | undefined
  #tail: Promise<unknown> = Promise.resolve()
  #unsaved: CheckState | undefined
  readonly #dueMs = { step: 0, repair: 0, save: 0 }
  #attempts = 0
  /** Another pass follows a resumed one at once, because files may be damaged during a downtime. */
  #isResumed = false
  /** Reads cause compactions, and LevelDB may abort in one, so nothing is scanned meanwhile. */
  #hasDamagedFile = false

  constructor(parts: WatchParts) {
    this.#parts = parts
  }

  /** Starts recording the damage that reads meet. */
  open(): void {
    const { directory, store, tables, logger } = this.#parts
    const saved = readCheckState(directory)
    this.#isResumed = saved !== undefined && (saved.scan > 0 || saved.cursor !== '')
    this.#check = openDamageCheck({
      store,
      scans: store.inspection ? [store.inspection.records, store.inspection.files] : [],
      resident({ table, key }) {
        const value = tables.get(table)?.get(key)
        return store.inspection?.isCommitted({ table, key, value }) ? value : undefined
      },
      saved,
      save: (state) => (this.#unsaved = state),
      onFound: (damage) => {
        logger.error('the database is damaged', {
          damage: damage.slice(0, shownMax).map(describeDamage),
        })
        this.#dueMs.step = this.#dueMs.repair = this.#attempts = 0
        this.#save()
        this.#schedule()
      },
    })
    store.inspection?.damageMet.add((damage) => this.#check.report(damage))
  }

  start(network: Fetching): void {
    this.#network = network
    this.#schedule()
  }

  damage(): readonly Damage[] {
    return this.#check.damage()
  }

  /** Checks everything at full speed and repairs it. A repeated request waits for the same run. */
  repair(from: readonly string[]): Promise<RepairResponse> {
    const id = JSON.stringify(from)
    const run =
      this.#requested.get(id) ??
      this.#exclusive(() => this.#repairAll(from)).finally(() => this.#requested.delete(id))
    this.#requested.set(id, run)
    return run
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    this.#timer?.stop()
    await this.#tail
    this.#save()
  }

  #exclusive<T>(work: () => Promise<T>): Promise<T> {
    const turn = this.#tail.then(work)
    this.#tail = turn.catch(() => undefined)
    return turn
  }

  #schedule(): void {
    this.#timer?.stop()
    if (!this.#network || this.#stopping.signal.aborted) return
    const dueMs = Math.min(
      this.#dueMs.step,
      this.damage().length > 0 ? this.#dueMs.repair : Infinity,
    )
    this.#timer = clock.after(Math.max(stepMs, dueMs - clock.monotonicMs()), () => {
      void this.#exclusive(() => this.#advance()).then(() => this.#schedule())
    })
  }

  async #advance(): Promise<void> {
    const [nowMs, due] = [clock.monotonicMs(), this.#dueMs]
    if (this.#stopping.signal.aborted) return
    try {
      if (this.damage().length > 0 && nowMs >= due.repair) {
        const factor = 2 ** Math.min(this.#attempts++, 16)
        due.repair = nowMs + Math.min(retryMsMax, retryMsMin * factor)
        await this.#checkFiles()
        await this.#repairKnown([], Math.min(bundlesMax, bundlesMin * factor))
      }
      if (this.#hasDamagedFile) return void (due.step = due.repair)
      const isOver = nowMs >= due.step && (await this.#check.step())
      if (isOver && this.#isResumed) this.#isResumed = false
      else if (isOver) due.step = nowMs + (this.damage().length > 0 ? minuteMs : dayMs)
      if (isOver || nowMs >= due.save) this.#save()
    } catch (error) {
      this.#parts.logger.error('cannot check the database', { error: messageOf(error) })
      due.step = nowMs + minuteMs
    }
  }

  /** A rebuild needs every resident record, so they are written again while the daemon has them. */
  async #checkFiles(): Promise<void> {
    const { store, tables } = this.#parts
    const { inspection } = store
    const damage = inspection && (await firstDamage(inspection.files))
    if (damage) this.#check.report(damage)
    if (damage && !this.#hasDamagedFile) {
      const resident = [...tables].flatMap(([table, records]) =>
        Array.from(records, ([key, value]) => ({ table, key, value })),
      )
      await store.commit(resident.filter((one) => inspection.isCommitted(one)))
    }
    this.#hasDamagedFile = damage !== undefined
  }

  async #repairKnown(named: readonly string[], bundles: number): ReturnType<DamageCheck['repair']> {
    const { logger } = this.#parts
    const parts = { ...this.#parts, network: this.#network!, signal: this.#stopping.signal }
    const { repaired, failures } = await this.#check.repair({
      copies: (likely) => repairCopies(parts, { named, likely }),
      bundlesMax: bundles,
    })
    const shown = failures.slice(0, shownMax)
    if (repaired > 0) logger.warn('repaired damaged records; check the disk', { repaired })
    else if (shown.length > 0) logger.warn('cannot read a copy of the ledger', { failures: shown })
    this.#save()
    return { repaired, failures: shown }
  }

  async #repairAll(from: readonly string[]): Promise<RepairResponse> {
    let repaired = 0
    let failures: readonly string[] = []
    await this.#checkFiles()
    // A repair can expose further damage, so the last round is one that repairs nothing.
    for (let round = 0; round < roundsMax && !this.#hasDamagedFile; round++) {
      this.#check.restart()
      while (!(await this.#check.step())) this.#stopping.signal.throwIfAborted()
      const result = await this.#repairKnown(from, Number.MAX_SAFE_INTEGER)
      repaired += result.repaired
      failures = result.failures
      if (result.repaired === 0) break
    }
    const left = this.damage()
    const damaged = left.slice(0, shownMax).map(describeDamage)
    return { repaired, remaining: left.length, damaged, failures, advice: adviceFor(left) }
  }

  #save(): void {
    this.#dueMs.save = clock.monotonicMs() + minuteMs
    try {
      if (this.#unsaved) writeCheckState(this.#parts.directory, this.#unsaved)
      this.#unsaved = undefined
    } catch (error) {
      this.#parts.logger.warn('cannot save the state of the database check', {
        error: messageOf(error),
      })
    }
  }
}

function adviceFor(left: readonly Damage[]): string[] {
  const advice = left.map((one) =>
    positionOf(one)
      ? 'name a backup, or an export of this site or the counterparty: gridnode admin repair --from DIR'
      : rebuildSteps,
  )
  return [...new Set(advice)]
}
