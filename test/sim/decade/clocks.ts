// Sets the system clock of a site wrong and corrects it, while the site has something to lose: a
// finished job, a running one, one with a begin time, and an invitation.

import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { dayMs, hourMs, minuteMs } from '../../../protocol/base/units.ts'
import { requireThat } from '../checks/oracle.ts'
import { jobAt } from '../run.ts'
import type { Machine } from '../site/machine.ts'
import { startMachine } from '../site/process.ts'
import { checkExpiry } from './checks.ts'
import {
  boot,
  insist,
  peersOf,
  record,
  siteOf,
  skip,
  stop,
  wait,
  type Federation,
} from './federation.ts'
import { awaitSuccess, finish, pairWith, start, submit, trade } from './trade.ts'

export interface ClockStep {
  readonly direction: 'ahead' | 'back'
  readonly when: 'while running' | 'across a restart' | 'across a reboot'
}

export const clockSteps: readonly ClockStep[] = (['ahead', 'back'] as const).flatMap((direction) =>
  (['while running', 'across a restart', 'across a reboot'] as const).map((when) => ({
    direction,
    when,
  })),
)

export const stepName = ({ direction, when }: ClockStep): string =>
  `clock steps ${direction} ${when}`

const sizesMs = [20 * minuteMs, 2 * hourMs, 3 * dayMs, 40 * dayMs, 400 * dayMs, 400 * dayMs]

export function stepClock(federation: Federation, home: Machine, step: ClockStep): void {
  const { world, random } = federation
  const pair = { home, host: random.pick(peersOf(federation, home)) }
  trade(federation, pair)
  invite(federation, home)
  const beginEpochMs = world.time.now() + hourMs
  const later = submit(federation, pair, { begin_ms: beginEpochMs })
  const busy = pairWith(federation, home)
  const active = start(federation, busy)
  const activeEpochMs = world.time.now()

  // [CLOCK-2] A reboot may take 15 minutes, so a smaller step across one is not detectable.
  const sizeMs = random.pick(step.when === 'across a reboot' ? sizesMs : [3 * minuteMs, ...sizesMs])
  setClock(home, step.direction === 'ahead' ? sizeMs : -sizeMs, step.when)
  wait(federation, random.between(5_000, 4 * minuteMs))
  setClock(home, 0, random.pick(['while running', step.when]))
  wait(federation, 30_000)
  checkExpiry(federation)

  awaitSuccess(federation, busy.home, active, activeEpochMs)
  const { state, done, note } = jobAt(home, later)!
  requireThat(
    state.kind !== 'ended' && done === 0,
    'expiry',
    () => `${later} has ended before its begin time: ${note}`,
  )
  skip(federation, beginEpochMs - world.time.now())
  finish(federation, home, later)
  trade(federation, { home: pair.host, host: home })
  record(federation, stepName(step), home)
}

function setClock(machine: Machine, errorMs: number, when: ClockStep['when']): void {
  machine.world.log(machine, `its clock is off by ${errorMs} ms ${when}`)
  if (when !== 'while running') stop(machine)
  machine.systemClock!.errorMs = errorMs
  if (when === 'across a reboot') boot(machine)
  else startMachine(machine)
}

function invite(federation: Federation, machine: Machine): void {
  const createdEpochMs = federation.world.time.now()
  const untilEpochMs = createdEpochMs + dayMs
  const key = sha256Hex(`${siteOf(machine)} ${createdEpochMs}`)
  insist(federation, machine, {
    kind: 'inviteRequested',
    issuer: undefined,
    secretHash: key,
    expiresEpochMs: untilEpochMs,
  })
  federation.expiring.add({ machine, table: 'invites', key, createdEpochMs, untilEpochMs })
}
