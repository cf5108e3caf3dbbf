// Tells people and programs outside what waits in the table `notices`, and what health finds.
//
// Invariants: a message is tried until it was taken, for a day at most, and keeps its id; four are
// given at once, each with a deadline; an owner gets 20 messages in an hour, and then one with all
// that has come meanwhile.

import type { JobId, SiteName } from '../../protocol/base/ids.ts'
import type { JobNotice, Notice } from '../../protocol/machine/model/notice-records.ts'
import type { Config } from '../config/config.ts'
import { recipientsOf } from '../config/mail-recipients.ts'
import type { HealthResponse } from '../http/api/health.ts'
import type { UsageFiles } from '../ledger/usage-files.ts'
import type { Loop } from '../loop/loop.ts'
import { get, sorted } from '../loop/tables.ts'
import { clock, type Timer } from '../system/clock.ts'
import { messageOf } from '../system/failure.ts'
import type { Logger } from '../system/logger.ts'
import { openTeller, type Messages } from './deliver.ts'
import { openHealthWatch } from './health-watch.ts'
import { withLines } from './last-lines.ts'

export interface NoticesParts {
  readonly site: SiteName
  readonly loop: Pick<Loop, 'tables' | 'push'>
  readonly files: UsageFiles
  readonly logger: Logger
  readonly bounds?: Partial<typeof boundsDefault>
  /** As it counts now. */
  config(): Config['notify']
  health(): Promise<HealthResponse>
  /** The last ones that the first failed task has written. */
  lastLines(job: JobId): Promise<string>
}

export interface Notices {
  /** Something new waits, or the config is another. */
  look(): void
  stop(): void
}

const minuteMs = 60_000
const hourMs = 60 * minuteMs
const boundsDefault = {
  programMs: 30_000,
  pausesMs: [minuteMs, 5 * minuteMs, 30 * minuteMs, 2 * hourMs, 6 * hourMs],
  givenUpMs: 24 * hourMs,
  atOnce: 4,
  anHour: 20,
  hourMs,
  inOne: 500,
  recordsAtOnce: 100,
  /** What comes together is looked at once. */
  togetherMs: 50,
  healthEveryMs: minuteMs,
  healthAfterMs: 5 * minuteMs,
}

interface Waiting {
  readonly key: string
  readonly notice: JobNotice
}

function nameOf({ key, notice }: { readonly key: string; readonly notice: Notice }): string {
  return `${key} ${notice.epochMs}`
}

export function openNotices(parts: NoticesParts): Notices {
  const { site, loop, files, logger } = parts
  const bounds = { ...boundsDefault, ...parts.bounds }
  const stopping = new AbortController()
  const teller = openTeller({
    site,
    signal: stopping.signal,
    programMs: bounds.programMs,
    config: parts.config,
  })
  const tries = new Map<string, { readonly count: number; readonly againMs: number }>()
  /** What is being given, or was taken and is still in the table; by key and time. */
  const busy = new Set<string>()
  /** When each owner was told of late. */
  const told = new Map<string, readonly number[]>()
  /** Owners who get all that waits in one message, as soon as they may have another. */
  const crowded = new Set<string>()
  let giving = 0
  let timer: Timer | undefined
  let soon: Timer | undefined
  let retry: Timer | undefined
  let [isKeeping, isKeepingAgain] = [false, false]

  const over = ({ key, notice }: Waiting, taken: boolean): void => {
    const { epochMs } = notice
    const { rejected } = recipients(notice)
    if (rejected.length > 0 && parts.config().mail !== '') {
      logger.warn('no mail is sent to addresses outside notify.mail_domains', {
        about: key,
        to: rejected.join(', '),
      })
    }
    tries.delete(key)
    loop.push({ kind: 'noticeGiven', key, epochMs, taken })
  }

  const failed = (one: Waiting, why: string): void => {
    const { key, notice } = one
    const count = tries.get(key)?.count ?? 0
    const pauseMs = bounds.pausesMs[Math.min(count, bounds.pausesMs.length - 1)]!
    const isLast = clock.now() + pauseMs > notice.epochMs + bounds.givenUpMs
    logger.warn(isLast ? 'a message is given up' : 'a message is tried again', { about: key, why })
    if (isLast) return over(one, false)
    tries.set(key, { count: count + 1, againMs: clock.monotonicMs() + pauseMs })
  }

  const give = async (user: string, to: string, all: readonly Waiting[]): Promise<void> => {
    for (const one of all) busy.add(nameOf(one))
    giving++
    told.set(user, [...(told.get(user) ?? []), clock.now()])
    try {
      const messages = await withLines(
        all.map(({ notice }) => notice),
        parts.lastLines,
      )
      const addresses = to === '' ? [] : to.split(',')
      await teller.tell(all[0]!.key, addresses, messages as unknown as Messages)
      for (const one of all) over(one, true)
    } catch (error) {
      for (const one of all) {
        busy.delete(nameOf(one))
        if (!stopping.signal.aborted) failed(one, messageOf(error))
      }
    }
    giving--
    look()
  }

  const recipients = (notice: JobNotice) => {
    const { mail, mailDomains } = parts.config()
    return recipientsOf(notice, mail === '' ? [] : mailDomains)
  }

  /** Comma-separated; '' when no mail may go to them. */
  const addressOf = (notice: JobNotice): string => recipients(notice).accepted.join(',')

  /** Returns after how long there is more to be done for this owner. */
  const tellOwner = (user: string, waiting: readonly Waiting[]): number => {
    const now = clock.now()
    const late = (told.get(user) ?? []).filter((atMs) => atMs > now - bounds.hourMs)
    told.set(user, late)
    if (late.length >= bounds.anHour) {
      crowded.add(user)
      return late[0]! + bounds.hourMs - now
    }
    const isOne = crowded.delete(user)
    for (const [to, all] of Map.groupBy(waiting, ({ notice }) => addressOf(notice))) {
      if (to === '' && parts.config().run === '') for (const one of all) over(one, false)
      else void give(user, to, all.slice(0, isOne ? bounds.inOne : 1))
    }
    return Infinity
  }

  const look = (): void => {
    if (stopping.signal.aborted) return
    soon ??= clock.after(bounds.togetherMs, () => {
      soon = undefined
      lookNow()
    })
  }

  const lookNow = (): void => {
    if (stopping.signal.aborted) return
    const all = sorted(loop.tables, 'notices').map(([key, notice]) => ({ key, notice }))
    const names = new Set(all.map(nameOf))
    for (const name of busy) if (!names.has(name)) busy.delete(name)
    accounts()
    const now = clock.monotonicMs()
    const due: Waiting[] = []
    let nextMs = Infinity
    for (const { key, notice } of all) {
      if (notice.kind === 'usage' || busy.has(nameOf({ key, notice }))) continue
      const waitsMs = (tries.get(key)?.againMs ?? 0) - now
      if (waitsMs > 0) nextMs = Math.min(nextMs, waitsMs)
      else due.push({ key, notice })
    }
    for (const [user, waiting] of Map.groupBy(due, ({ notice: { user: one } }) => one)) {
      if (giving < bounds.atOnce) nextMs = Math.min(nextMs, tellOwner(user, waiting))
    }
    timer?.stop()
    timer = nextMs === Infinity ? undefined : clock.after(nextMs, look)
    watch.look()
  }

  /** One batch after the other: the disk may be slow, or full. */
  const keepAccounts = async (): Promise<void> => {
    const waits = (usage: string): boolean =>
      get(loop.tables, 'notices', `usage/${usage}`) !== undefined
    await files.publish(waits)
    const due = sorted(loop.tables, 'notices')
      .flatMap(([, one]) => (one.kind === 'usage' ? [one] : []))
      .slice(0, bounds.recordsAtOnce)
    for (const { usage, epochMs } of await files.write(site, due)) {
      loop.push({ kind: 'noticeGiven', key: `usage/${usage}`, epochMs, taken: true })
    }
  }

  const accounts = (): void => {
    isKeepingAgain = isKeeping
    if (isKeeping) return
    isKeeping = true
    void keepAccounts()
      .catch((error: unknown) => {
        logger.warn('usage records cannot be written; they are tried again', {
          error: messageOf(error),
        })
        retry ??= clock.after(minuteMs, () => {
          retry = undefined
          accounts()
        })
      })
      .finally(() => {
        isKeeping = false
        if (isKeepingAgain) look()
      })
  }

  const watch = openHealthWatch({
    everyMs: bounds.healthEveryMs,
    afterMs: bounds.healthAfterMs,
    isWanted: () => parts.config().site.length > 0,
    health: parts.health,
    tell: (notice) => teller.tell(notice.finding.check, parts.config().site, [notice]),
  })
  look()
  return {
    look,
    stop() {
      stopping.abort()
      for (const one of [timer, soon, retry]) one?.stop()
      watch.stop()
    },
  }
}
