// Derives the site's time from the system clock, and accepts a step of that clock only once it is
// confirmed. It performs no I/O, so the simulator runs it too. README.md has the rules.
//
// Invariant: the time never falls by more than `stepMsMax`. A larger correction restarts the daemon.

import type { ClockStatus } from '../../protocol/api/health.ts'
import { minuteMs } from '../../protocol/base/units.ts'
import type { TimeDoubt } from '../../protocol/machine/model/time-doubt.ts'

/** A time that has certainly passed. Within `boot`, the uptime tells how long ago. */
export interface ClockRecord {
  readonly epochMs: number
  /** Empty if an unknown period has passed since. */
  readonly boot: string
  readonly uptimeMs: number
}

export type ClockChange = 'doubted' | 'resolved' | 'set_back'

export interface ClockPorts {
  systemMs(): number
  monotonicMs(): number
  /** Unlike the monotonic clock, this includes the time during which the machine was suspended. */
  uptimeMs(): number
  readonly boot: string
  /** Returns the current time of each linked site. */
  peerTimes(): readonly number[]
  save(record: ClockRecord): void
  /** Called only by `review` and `confirm`. After `set_back`, the daemon must restart. */
  changed(change: ClockChange): void
}

export interface SiteClock {
  now(): number
  doubt(): TimeDoubt | undefined
  status(): ClockStatus
  /** Detects and resolves steps, and saves the record when it is due. */
  review(): void
  /** Accepts the system clock. */
  confirm(): void
}

const stepMsMax = minuteMs
const saveEveryMs = 5 * minuteMs
/** Covers the age of the record and an ordinary reboot. */
const rebootMsMax = 15 * minuteMs
/** Sites whose clocks differ by more reject each other's offers. */
const peerSkewMsMax = 10 * minuteMs
const probationMsMin = 10 * minuteMs
const probationDivisor = 100

interface Step {
  /** How far the system clock is ahead of the proven time. */
  readonly byMs: number
  readonly sinceEpochMs: number
  /** By the monotonic clock. */
  uncontestedSinceMs: number
}

export function openSiteClock(record: ClockRecord | undefined, ports: ClockPorts): SiteClock {
  return new GuardedClock(record, ports)
}

class GuardedClock implements SiteClock {
  readonly #ports: ClockPorts
  /** The proven time minus the monotonic clock. */
  #baseMs: number
  /** The uptime minus the monotonic clock. */
  #sleptMs: number
  /** False while the proven time is only a lower bound. */
  #isExact: boolean
  #step: Step | undefined
  #reported: Step | undefined
  #savedMs = -Infinity
  #isRestarting = false

  constructor(record: ClockRecord | undefined, ports: ClockPorts) {
    const [system, monotonic, uptime] = [ports.systemMs(), ports.monotonicMs(), ports.uptimeMs()]
    const isSameBoot = ports.boot !== '' && record?.boot === ports.boot && uptime >= record.uptimeMs
    const proven = (record?.epochMs ?? system) + (isSameBoot ? uptime - record.uptimeMs : 0)
    const isPlausible = Math.abs(system - proven) <= (isSameBoot ? stepMsMax : rebootMsMax)
    this.#ports = ports
    this.#sleptMs = uptime - monotonic
    this.#baseMs = (isPlausible ? system : proven) - monotonic
    this.#isExact = isSameBoot || isPlausible
    if (!isPlausible) this.#noteStep(system - proven)
  }

  now(): number {
    if (!this.#step && !this.#isRestarting) {
      const [system, monotonic] = [this.#ports.systemMs(), this.#ports.monotonicMs()]
      const isNear = (): boolean => Math.abs(system - monotonic - this.#baseMs) <= stepMsMax
      if (!isNear()) this.#addSleep()
      if (isNear()) {
        this.#baseMs = system - monotonic
        return system
      }
    }
    return this.#proven() + this.#provisionalMs(this.#step?.byMs ?? 0)
  }

  doubt(): TimeDoubt | undefined {
    if (!this.#step) return undefined
    const { byMs, sinceEpochMs: untilEpochMs } = this.#step
    if (!this.#isExact) return { gapMs: Math.max(0, byMs), untilEpochMs, isProvisional: true }
    return byMs < 0 ? { gapMs: -byMs, untilEpochMs, isProvisional: false } : undefined
  }

  status(): ClockStatus {
    const times = { siteEpochMs: this.now(), systemEpochMs: this.#ports.systemMs() }
    const step = this.#step
    if (!step) return times
    const verdict = this.#verdictOfPeers(step)
    return {
      ...times,
      step: {
        byMs: step.byMs,
        sinceEpochMs: step.sinceEpochMs,
        isProvisional: !this.#isExact,
        ...(verdict !== 'contradicted' && { acceptedInMs: this.#probationLeftMs(step) }),
      },
    }
  }

  review(): void {
    if (this.#isRestarting) return
    const before = this.now()
    if (this.#step) this.#addSleep()
    const byMs = this.#ports.systemMs() - this.#proven()
    if (Math.abs(byMs) <= (this.#isExact ? stepMsMax : rebootMsMax)) return this.#accept(before)
    if (!this.#step || Math.abs(byMs - this.#step.byMs) > stepMsMax) {
      if (this.#proven() + this.#provisionalMs(byMs) < before - stepMsMax) {
        this.#save(this.#proven(), this.#isExact)
        return this.#restart()
      }
      this.#noteStep(byMs)
    }
    const step = this.#step!
    const verdict = this.#verdictOfPeers(step)
    if (verdict === 'contradicted') step.uncontestedSinceMs = this.#ports.monotonicMs()
    if (verdict === 'confirmed' || this.#probationLeftMs(step) === 0) return this.#accept(before)
    this.#publish()
  }

  confirm(): void {
    if (!this.#isRestarting) this.#accept(this.now())
  }

  #proven(): number {
    return Math.round(this.#baseMs + this.#ports.monotonicMs())
  }

  /** [CLOCK-2] After a reboot, a later system time is probably right. */
  #provisionalMs(byMs: number): number {
    return this.#isExact ? 0 : Math.max(0, byMs)
  }

  #addSleep(): void {
    const sleptMs = this.#ports.uptimeMs() - this.#ports.monotonicMs() - this.#sleptMs
    // The two clocks have different resolutions.
    if (sleptMs < 2_000) return
    this.#sleptMs += sleptMs
    this.#baseMs += sleptMs
  }

  #noteStep(exactMs: number): void {
    const byMs = Math.round(exactMs)
    const sinceEpochMs = this.#proven() + this.#provisionalMs(byMs)
    this.#step = { byMs, sinceEpochMs, uncontestedSinceMs: this.#ports.monotonicMs() }
  }

  /** [CLOCK-4] */
  #verdictOfPeers({ byMs }: Step): 'confirmed' | 'contradicted' | undefined {
    const system = this.#ports.systemMs()
    const skews = this.#ports.peerTimes().map((epochMs) => Math.abs(epochMs - system))
    const agreeing = skews.filter((ms) => ms < Math.min(peerSkewMsMax, Math.abs(byMs) / 2)).length
    const opposing = skews.filter((ms) => ms > peerSkewMsMax).length
    if (2 * agreeing > skews.length) return 'confirmed'
    return opposing > agreeing ? 'contradicted' : undefined
  }

  #probationLeftMs({ byMs, uncontestedSinceMs }: Step): number {
    const probationMs = Math.max(probationMsMin, Math.abs(byMs) / probationDivisor)
    return Math.max(0, Math.ceil(uncontestedSinceMs + probationMs - this.#ports.monotonicMs()))
  }

  #accept(before: number): void {
    const system = this.#ports.systemMs()
    if (system < before - stepMsMax) {
      this.#save(system, true)
      return this.#restart()
    }
    this.#baseMs = system - this.#ports.monotonicMs()
    this.#isExact = true
    this.#step = undefined
    this.#publish()
  }

  #publish(): void {
    const hasChanged = this.#reported !== this.#step
    if (hasChanged || this.#ports.monotonicMs() - this.#savedMs >= saveEveryMs) {
      this.#save(this.#proven(), this.#isExact)
    }
    this.#reported = this.#step
    if (hasChanged) this.#ports.changed(this.#step ? 'doubted' : 'resolved')
  }

  #save(epochMs: number, isExact: boolean): void {
    const [monotonic, uptimeMs] = [this.#ports.monotonicMs(), Math.round(this.#ports.uptimeMs())]
    this.#savedMs = monotonic
    // A short suspension has arrived as a small step of the system clock.
    this.#sleptMs = uptimeMs - monotonic
    this.#ports.save({ epochMs, boot: isExact ? this.#ports.boot : '', uptimeMs })
  }

  #restart(): void {
    this.#isRestarting = true
    this.#ports.changed('set_back')
  }
}
