// Maintains the pool accounts: cleans one before its new holder's first task [ACCOUNT-5], finds and
// cancels stray scheduler jobs [ACCOUNT-6], and records both [ACCOUNT-7].
//
// Invariants: the operations on one account run one at a time. An assignment is cleaned only until
// a cleanup has succeeded, and no task of its holder is staged before that.

import type { StrayJobRow } from '../../../protocol/api/guests.ts'
import { dayMs, hourMs } from '../../../protocol/base/units.ts'
import type { HistoryRecord } from '../../../protocol/machine/model/account-records.ts'
import {
  isSameHolder,
  type Assignment,
  type Holder,
} from '../../../protocol/rules/jobs/users/account-pool.ts'
import type { ChosenAccount } from '../../../protocol/rules/market/contract.ts'
import type { AccountsConfig } from '../../config/accounts.ts'
import type { Loop } from '../../loop/loop.ts'
import { get, viewOf } from '../../loop/tables.ts'
import type { Driver, LocalAccount } from '../../scheduler/driver.ts'
import type { AccountJob } from '../../scheduler/job-account.ts'
import { BoundedMap } from '../../system/bounded-map.ts'
import { clock, type Timer } from '../../system/clock.ts'
import { codeOf, messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import { orAborted } from '../../system/waiting.ts'
import { cleanAccount } from './clean-account.ts'
import { whyNotExclusive } from './exclusive.ts'
import { addRecords, assignmentsOf, pruneHistory, recordsOf, type HistoryStore } from './history.ts'
import { localAccount } from './local-account.ts'

interface PoolKeeperParts {
  readonly site: string
  readonly loop: Pick<Loop, 'tables' | 'push'>
  readonly driver: Driver
  readonly store: HistoryStore
  readonly logger: Logger
  config(): AccountsConfig
}

interface PoolFault {
  readonly text: string
  readonly todo: string
}

/** Each inspection adds a line to the sudo log, so idle accounts are inspected only hourly. */
const inspectEveryMs = 60_000
/** Tranches that end together share one inspection. */
const inspectDelayMs = 3_000
const straysMax = 10_000

export class PoolKeeper {
  readonly #parts: PoolKeeperParts
  readonly #stopping = new AbortController()
  readonly #timers: Timer[] = []
  /** By account: its last queued operation, which never rejects. */
  readonly #queues = new Map<string, Promise<unknown>>()
  /** By account: the last assignment that was cleaned, which the tables show only later. */
  readonly #cleaned = new Map<string, number>()
  readonly #inspectedEpochMs = new Map<string, number>()
  readonly #due = new Set<string>()
  /** By `operation/account`. */
  readonly #faults = new Map<string, PoolFault>()
  /** By the scheduler's job ID, oldest first. */
  readonly #strays = new BoundedMap<string, StrayJobRow>(straysMax)
  #inspection: Timer | undefined

  constructor(parts: PoolKeeperParts) {
    this.#parts = parts
  }

  async start(): Promise<void> {
    for await (const one of recordsOf(this.#parts.store, 'stray', clock.now() - dayMs)) {
      this.#remember(one, 'ended')
    }
    const maintain = (): void => void this.#enqueue('', () => this.#maintainHistory())
    this.#timers.push(
      clock.every(inspectEveryMs, () => this.#inspectActive()),
      clock.after(inspectDelayMs, maintain),
      clock.every(dayMs, maintain),
    )
    this.#inspectActive()
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    for (const timer of [...this.#timers, this.#inspection]) timer?.stop()
    await Promise.all(this.#queues.values())
  }

  /**
   * Resolves once the owner's tasks may use the account.
   *
   * @throws if the cleanup fails; the next call repeats it
   */
  async prepare({ name, owner }: ChosenAccount, signal: AbortSignal): Promise<void> {
    const assignment = this.#assignmentOf(name)
    if (!assignment || assignment.isClean || !isSameHolder(owner, assignment.holder)) return
    signal.throwIfAborted()
    // The cleanup continues if the tranche ends, because the next one needs it too.
    await orAborted(
      this.#enqueue(name, () => this.#handOver(name, assignment)),
      signal,
    )
  }

  /** Returns the value of `Submission.assignedEpochMs`, or undefined if nothing may be removed. */
  async assignedEpochMs(account: LocalAccount): Promise<number | undefined> {
    const assignment = this.#assignmentOf(account.name)
    if (!assignment?.assignedEpochMs || !this.#parts.driver.accountJobs) return undefined
    return (await this.#isExclusive(account)) ? assignment.assignedEpochMs : undefined
  }

  /** Looks for stray jobs of one account, or of all. */
  inspectSoon(name?: string): void {
    if (!this.#parts.driver.accountJobs || this.#stopping.signal.aborted) return
    for (const one of name === undefined ? this.#parts.config().pool : [name]) this.#due.add(one)
    this.#inspection ??= clock.after(inspectDelayMs, () => void this.#inspectDue())
  }

  /** Returns the stray jobs that still exist or were found within a day, oldest first. */
  strays(): StrayJobRow[] {
    const sinceEpochMs = clock.now() - dayMs
    return [...this.#strays.values()].filter(
      ({ state, epochMs }) => state !== 'ended' || epochMs >= sinceEpochMs,
    )
  }

  faults(): PoolFault[] {
    const { pool } = this.#parts.config()
    return [...this.#faults].flatMap(([key, fault]) =>
      pool.includes(key.split('/')[1]!) ? [fault] : [],
    )
  }

  #assignmentOf(name: string): Assignment | undefined {
    return get(this.#parts.loop.tables, 'poolAccounts', name)
  }

  #enqueue(name: string, work: () => Promise<void>): Promise<void> {
    const done = (this.#queues.get(name) ?? Promise.resolve()).then(work)
    const settled = done.catch((error: unknown) => {
      if (this.#stopping.signal.aborted) return
      const fields = { account: name, error: messageOf(error) }
      this.#parts.logger.warn('maintenance of the account pool failed', fields)
    })
    this.#queues.set(name, settled)
    return done
  }

  async #handOver(name: string, assignment: Assignment): Promise<void> {
    const { loop, logger, store } = this.#parts
    const { holder, previous, assignedEpochMs } = assignment
    const current = this.#assignmentOf(name)
    if (current?.assignedEpochMs !== assignedEpochMs || current.isClean) return
    if (this.#cleaned.get(name) === assignedEpochMs) return
    try {
      await this.#clean(name, previous)
    } catch (cause) {
      const text = `cannot clean pool account ${name} for its next user: ${messageOf(cause)}`
      this.#faults.set(`clean/${name}`, { text, todo: 'fix the cause; the next job tries again' })
      throw new Error(text, { cause })
    }
    await addRecords(store, 'assignment', [{ ...holder, account: name, epochMs: clock.now() }])
    if (previous) logger.info('released a pool account', { account: name, ...previous })
    logger.info('assigned a pool account', { account: name, ...holder })
    this.#cleaned.set(name, assignedEpochMs)
    loop.push({ kind: 'accountCleaned', account: name, assignedEpochMs })
  }

  async #clean(name: string, previous: Holder | undefined): Promise<void> {
    const { signal } = this.#stopping
    const account = await localAccount(name, '', signal)
    const directories = this.#parts.config().cleanup
    const onJobs = (jobs: readonly AccountJob[]): Promise<void> =>
      this.#noteStrays(name, previous, jobs, 'cancelling')
    const isExclusive = await this.#isExclusive(account)
    const [left] = isExclusive
      ? await cleanAccount({ ...this.#parts, account, directories, signal, onJobs })
      : []
    if (isExclusive) await onJobs([])
    if (left === undefined) return void this.#faults.delete(`clean/${name}`)
    const path = JSON.stringify(left.slice(0, 200))
    const text = `pool account ${name} cannot delete ${path}, which an earlier user left`
    this.#parts.logger.warn('a file of a pool account remains', { account: name, path: left })
    this.#faults.set(`clean/${name}`, {
      text,
      todo: "delete the account's old files; under systemd, add the directory to ReadWritePaths",
    })
  }

  async #isExclusive(account: LocalAccount): Promise<boolean> {
    const config = this.#parts.config()
    const why = await whyNotExclusive(account, config, this.#stopping.signal)
    const key = `exclusive/${account.name}`
    if (why === undefined || config.exclusive === false) this.#faults.delete(key)
    else {
      this.#faults.set(key, {
        text: `pool account ${account.name} passes to other users without a cleanup, because ${why}`,
        todo: 'use accounts that only this daemon uses, and set accounts.exclusive = true',
      })
    }
    return why === undefined
  }

  #inspectActive(): void {
    const view = viewOf(this.#parts.loop.tables)
    const active = new Set([
      ...[...view.entries('hostContracts')].map(([, { account }]) => account?.name),
      ...this.strays().map(({ account, state }) => state !== 'ended' && account),
    ])
    const sinceEpochMs = clock.now() - hourMs
    for (const [name, { usedEpochMs }] of view.entries('poolAccounts')) {
      const isOverdue = (this.#inspectedEpochMs.get(name) ?? 0) < sinceEpochMs
      if (active.has(name) || usedEpochMs > sinceEpochMs || isOverdue) this.inspectSoon(name)
    }
  }

  async #inspectDue(): Promise<void> {
    for (const name of Array.from(this.#due)) {
      this.#due.delete(name)
      try {
        await this.#enqueue(name, () => this.#inspect(name))
        this.#faults.delete(`inspect/${name}`)
      } catch (error) {
        // Another health check reports an outage of the scheduler.
        if (codeOf(error) === 'unreachable' || codeOf(error) === 'timeout') continue
        this.#faults.set(`inspect/${name}`, {
          text: `cannot list the scheduler jobs of pool account ${name}: ${messageOf(error)}`,
          todo: "allow the account to run the scheduler's commands",
        })
      }
    }
    this.#inspection = undefined
    const [next] = this.#due
    if (next !== undefined) this.inspectSoon(next)
  }

  async #inspect(name: string): Promise<void> {
    const { driver, site } = this.#parts
    const { signal } = this.#stopping
    const assignment = this.#assignmentOf(name)
    if (!assignment || !driver.accountJobs || !this.#parts.config().pool.includes(name)) return
    this.#inspectedEpochMs.set(name, clock.now())
    const account = await localAccount(name, '', signal)
    // The other jobs of an account that has another use are legitimate.
    if (!(await this.#isExclusive(account))) return this.#noteStrays(name, undefined, [], 'active')
    const holder = assignment.isClean ? assignment.holder : assignment.previous
    const listed = await driver.accountJobs.list(account, signal)
    const strays = listed.filter(({ origin }) => origin === 'stray')
    const isGuest = holder !== undefined && holder.home !== site
    await this.#noteStrays(name, holder, strays, isGuest ? 'cancelling' : 'active')
    if (!isGuest || strays.length === 0) return
    await driver.accountJobs.cancel(account, strays, signal)
    // A stray job may have submitted another one.
    this.inspectSoon(name)
  }

  /** `jobs` are all that the account has now. */
  async #noteStrays(
    account: string,
    holder: Holder | undefined,
    jobs: readonly AccountJob[],
    state: StrayJobRow['state'],
  ): Promise<void> {
    const ids = new Set(jobs.flatMap(({ origin, localId }) => (origin === 'stray' ? localId : [])))
    for (const [id, one] of this.#strays) {
      if (one.account !== account) continue
      this.#strays.set(id, { ...one, state: ids.delete(id) ? state : 'ended' })
    }
    if (ids.size === 0) return
    // The holder is unknown before the first assignment.
    const owner = holder ?? { home: '' as Holder['home'], user: '' }
    const epochMs = clock.now()
    const records = [...ids]
      .slice(0, straysMax)
      .map((localId) => ({ localId, account, ...owner, epochMs }))
    await addRecords(this.#parts.store, 'stray', records)
    for (const record of records) {
      const { localId } = record
      const fields = { localId, account, ...holder, cancelled: state === 'cancelling' }
      this.#parts.logger.warn('found a scheduler job that the daemon did not submit', fields)
      this.#remember(record, state)
    }
  }

  #remember(record: HistoryRecord, state: StrayJobRow['state']): void {
    const { localId = '', account = '', home, user, epochMs } = record
    this.#strays.set(localId, { localId, account, home, user, epochMs, state })
  }

  /** Also records the holders that an upgrade has adopted. */
  async #maintainHistory(): Promise<void> {
    const { store, loop } = this.#parts
    await pruneHistory(store, clock.provenNow() - this.#parts.config().historySeconds * 1_000)
    const open = (await assignmentsOf(store)).filter((one) => one.untilEpochMs === undefined)
    for (const [account, one] of Array.from(viewOf(loop.tables).entries('poolAccounts'))) {
      const last = open.find((row) => row.account === account)
      const isRecorded = last?.home === one.holder.home && last.user === one.holder.user
      if (one.assignedEpochMs !== 0 || isRecorded) continue
      await addRecords(store, 'assignment', [{ ...one.holder, account, epochMs: one.usedEpochMs }])
    }
  }
}
