// Delivers the pending notifications in the table `notices`, and health findings, by mail and to
// the hook program.
//
// Invariants: a notification is retried with the same ID until it is accepted, for at most a day.
// At most four deliveries run concurrently, each with a timeout. A user receives at most 20
// messages per hour, and then one digest of the rest.

import type { HealthResponse } from '../../protocol/api/health.ts'
import type { JobId, SiteName } from '../../protocol/base/ids.ts'
import { hourMs, minuteMs } from '../../protocol/base/units.ts'
import type { JobNotice, Notice } from '../../protocol/machine/model/notice-records.ts'
import type { Config } from '../config/config.ts'
import { recipientsOf } from '../config/mail-recipients.ts'
import type { UsageFiles } from '../ledger/usage-files.ts'
import type { Loop } from '../loop/loop.ts'
import { get, sorted } from '../loop/tables.ts'
import { clock, type Timer } from '../system/clock.ts'
import { messageOf } from '../system/failure.ts'
import type { Logger } from '../system/logger.ts'
import { openDeliverer, type Messages } from './deliver.ts'
import { openHealthWatch } from './health-watch.ts'
import { withLines } from './last-lines.ts'

export interface NoticesParts {
  readonly site: SiteName
  readonly loop: Pick<Loop, 'tables' | 'push'>
  readonly files: UsageFiles
  readonly logger: Logger
  readonly bounds?: Partial<typeof boundsDefault>
  /** The value of `console.url`. Mail about a job links to its page there. */
  readonly consoleUrl?: string
  /** Returns the current configuration. */
  config(): Config['notify']
  health(): Promise<HealthResponse>
  /** Returns the last output lines of the job's first failed task. */
  lastLines(job: JobId): Promise<string>
  /** Returns one line about a badly sized request, or ''. */
  advice(job: JobId): string
}

export interface Notices {
  /** Schedules a poll. Call it after a notice is added or the configuration changes. */
  wake(): void
  stop(): void
}

const boundsDefault = {
  programMs: 30_000,
  pausesMs: [minuteMs, 5 * minuteMs, 30 * minuteMs, 2 * hourMs, 6 * hourMs],
  givenUpMs: 24 * hourMs,
  atOnce: 4,
  anHour: 20,
  hourMs,
  inOne: 500,
  recordsAtOnce: 100,
  /** Debounce delay, so that a burst of notices causes one poll. */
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
  const deliverer = openDeliverer({
    site,
    signal: stopping.signal,
    programMs: bounds.programMs,
    consoleUrl: parts.consoleUrl,
    config: parts.config,
  })
  const tries = new Map<string, { readonly count: number; readonly againMs: number }>()
  /**
   * Notices that are being delivered, or were delivered but are still in the table, by key and
   * time.
   */
  const busy = new Set<string>()
  /** Times of the recent notifications to each user. */
  const sentTimes = new Map<string, readonly number[]>()
  /** Rate-limited users, whose next message is a digest of all their pending notices. */
  const rateLimited = new Set<string>()
  let active = 0
  let timer: Timer | undefined
  let soon: Timer | undefined
  let retry: Timer | undefined
  let [isExporting, isExportPending] = [false, false]

  const finish = ({ key, notice }: Waiting, taken: boolean): void => {
    const { epochMs } = notice
    const { rejected } = recipients(notice)
    if (rejected.length > 0 && parts.config().mail !== '') {
      logger.warn('no mail is sent to addresses outside notify.mail_domains', {
        about: key,
        to: rejected.join(', '),
      })
    }
    tries.delete(key)
    loop.push({ kind: 'noticeDelivered', key, epochMs, taken })
  }

  const failed = (one: Waiting, why: string): void => {
    const { key, notice } = one
    const count = tries.get(key)?.count ?? 0
    const pauseMs = bounds.pausesMs[Math.min(count, bounds.pausesMs.length - 1)]!
    const isLast = clock.provenNow() + pauseMs > notice.epochMs + bounds.givenUpMs
    logger.warn(isLast ? 'notification failed; giving up' : 'notification failed; will retry', {
      about: key,
      why,
    })
    if (isLast) return finish(one, false)
    tries.set(key, { count: count + 1, againMs: clock.monotonicMs() + pauseMs })
  }

  const deliver = async (user: string, to: string, all: readonly Waiting[]): Promise<void> => {
    for (const one of all) busy.add(nameOf(one))
    active++
    sentTimes.set(user, [...(sentTimes.get(user) ?? []), clock.now()])
    try {
      const messages = await withLines(
        all.map(({ notice }) => ({ ...notice, advice: parts.advice(notice.job) })),
        parts.lastLines,
      )
      const addresses = to === '' ? [] : to.split(',')
      await deliverer.deliver(all[0]!.key, addresses, messages as unknown as Messages)
      for (const one of all) finish(one, true)
    } catch (error) {
      for (const one of all) {
        busy.delete(nameOf(one))
        if (!stopping.signal.aborted) failed(one, messageOf(error))
      }
    }
    active--
    schedulePoll()
  }

  const recipients = (notice: JobNotice) => {
    const { mail, mailDomains } = parts.config()
    return recipientsOf(notice, mail === '' ? [] : mailDomains)
  }

  /** Returns the permitted recipients, comma-separated, or '' if there are none. */
  const addressOf = (notice: JobNotice): string => recipients(notice).accepted.join(',')

  /** Delivers a user's notices. Returns the delay until the rate limit allows more. */
  const notifyUser = (user: string, waiting: readonly Waiting[]): number => {
    const now = clock.now()
    const recent = (sentTimes.get(user) ?? []).filter((atMs) => atMs > now - bounds.hourMs)
    sentTimes.set(user, recent)
    if (recent.length >= bounds.anHour) {
      rateLimited.add(user)
      return recent[0]! + bounds.hourMs - now
    }
    const isDigest = rateLimited.delete(user)
    for (const [to, all] of Map.groupBy(waiting, ({ notice }) => addressOf(notice))) {
      if (to === '' && parts.config().run === '') for (const one of all) finish(one, false)
      else void deliver(user, to, all.slice(0, isDigest ? bounds.inOne : 1))
    }
    return Infinity
  }

  const schedulePoll = (): void => {
    if (stopping.signal.aborted) return
    soon ??= clock.after(bounds.togetherMs, () => {
      soon = undefined
      poll()
    })
  }

  const poll = (): void => {
    if (stopping.signal.aborted) return
    const all = sorted(loop.tables, 'notices').map(([key, notice]) => ({ key, notice }))
    const names = new Set(all.map(nameOf))
    for (const name of busy) if (!names.has(name)) busy.delete(name)
    exportUsage()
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
      if (active < bounds.atOnce) nextMs = Math.min(nextMs, notifyUser(user, waiting))
    }
    timer?.stop()
    timer = nextMs === Infinity ? undefined : clock.after(nextMs, schedulePoll)
    watch.start()
  }

  /** Writes usage records one batch at a time, because the disk may be slow or full. */
  const writeUsageBatch = async (): Promise<void> => {
    const waits = (usage: string): boolean =>
      get(loop.tables, 'notices', `usage/${usage}`) !== undefined
    await files.publish(waits)
    const due = sorted(loop.tables, 'notices')
      .flatMap(([, one]) => (one.kind === 'usage' ? [one] : []))
      .slice(0, bounds.recordsAtOnce)
    for (const { usage, epochMs } of await files.write(site, due)) {
      loop.push({ kind: 'noticeDelivered', key: `usage/${usage}`, epochMs, taken: true })
    }
  }

  const exportUsage = (): void => {
    isExportPending = isExporting
    if (isExporting) return
    isExporting = true
    void writeUsageBatch()
      .catch((error: unknown) => {
        logger.warn('cannot write usage records; will retry', {
          error: messageOf(error),
        })
        retry ??= clock.after(minuteMs, () => {
          retry = undefined
          exportUsage()
        })
      })
      .finally(() => {
        isExporting = false
        if (isExportPending) schedulePoll()
      })
  }

  const watch = openHealthWatch({
    everyMs: bounds.healthEveryMs,
    afterMs: bounds.healthAfterMs,
    isWanted: () => parts.config().site.length > 0,
    health: parts.health,
    tell: (notice) => deliverer.deliver(notice.finding.check, parts.config().site, [notice]),
  })
  schedulePoll()
  return {
    wake: schedulePoll,
    stop() {
      stopping.abort()
      for (const one of [timer, soon, retry]) one?.stop()
      watch.stop()
    },
  }
}
