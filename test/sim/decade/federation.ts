// The state of a ten-year run, and the steps that its episodes share: sending a request, waiting
// for a condition, and skipping idle time. Unlike the actors of short runs, an episode advances
// virtual time itself.

import type { LoopEvent } from '../../../node/loop/loop.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { draft, type View } from '../../../protocol/base/tables.ts'
import { hourMs } from '../../../protocol/base/units.ts'
import type { MachineResponse } from '../../../protocol/machine/model/effects.ts'
import type { OperatorRequest } from '../../../protocol/machine/model/operator-requests.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import type { Exports } from '../audit/exports.ts'
import { requireThat } from '../checks/oracle.ts'
import type { Random } from '../random.ts'
import { openAt } from '../run.ts'
import type { DiskCopy } from '../site/disk.ts'
import { crash, longOutage, type Machine } from '../site/machine.ts'
import { startMachine } from '../site/process.ts'
import type { World } from '../world-state.ts'

export interface Federation {
  readonly world: World
  readonly random: Random
  readonly exports: Exports
  /** How often each kind of event has taken effect. */
  readonly events: Record<string, number>
  /** Pairs that can never connect, in both directions. A site is in at most one. */
  readonly firewalls: Map<Machine, Machine>
  readonly backups: Map<Machine, { readonly epochMs: number; readonly copy: DiskCopy }>
  /** Records that must exist until their true expiry, and not for long after it. */
  readonly expiring: Set<Expiring>
  /** Expelled sites, and those that they have admitted afterward. */
  readonly outcasts: Set<Machine>
  /** The policy that the operators have decided on. */
  policy: Readonly<
    Record<'governors' | 'witnesses' | 'authorities' | 'expelled', readonly SiteName[]>
  > & { readonly quorum: number }
  outage?:
    | { readonly machine: Machine; readonly sinceEpochMs: number; readonly untilEpochMs: number }
    | undefined
}

export interface Expiring {
  readonly machine: Machine
  readonly table: 'jobs' | 'invites'
  readonly key: string
  readonly createdEpochMs: number
  readonly untilEpochMs: number
}

type Unnamed<E> = E extends { readonly request: string } ? Omit<E, 'request'> : never

export const siteOf = (machine: Machine): SiteName => machine.identity.site

export function viewOf(machine: Machine): View<CoreTables> {
  return draft<CoreTables>(machine.process!.loop.tables)
}

/** The members in good standing, including those that are down. */
export function members({ world, outcasts }: Federation): Machine[] {
  return world.machines.filter((one) => one.federation && !one.isGone && !outcasts.has(one))
}

export function running(federation: Federation): Machine[] {
  return members(federation).filter(({ process }) => process)
}

/** The running members that a site can connect to. */
export function peersOf(federation: Federation, machine: Machine): Machine[] {
  return running(federation).filter(
    (one) => one !== machine && federation.firewalls.get(machine) !== one,
  )
}

export function record({ world, events }: Federation, event: string, machine: Machine): void {
  events[event] = (events[event] ?? 0) + 1
  world.log(`== ${event}: ${siteOf(machine)}`)
}

export function stop(machine: Machine): void {
  crash(machine, longOutage)
}

/** Starts the machine and its daemon. The monotonic clock starts again from zero. */
export function boot(machine: Machine): void {
  machine.systemClock!.bootEpochMs = machine.world.time.now()
  startMachine(machine)
}

/** Lets time pass with every timer on time. */
export function wait({ world: { time } }: Federation, ms: number): void {
  time.runUntil(time.now() + ms)
}

/** Law 5: waits until `pending` returns nothing. */
export function waitFor(federation: Federation, pending: () => readonly string[]): void {
  const { time } = federation.world
  const end = time.now() + hourMs
  for (let open = pending(); open.length > 0; open = pending()) {
    requireThat(time.now() < end, 'law 5', () => `after an hour: ${open.slice(0, 10).join('; ')}`)
    wait(federation, 2_000)
  }
}

/** Waits until nothing is open between the running members that can connect to each other. */
export function settle(federation: Federation): void {
  const { world } = federation
  waitFor(federation, () =>
    running(federation).flatMap((machine) => {
      const near = [machine, ...peersOf(federation, machine)]
      const machines = world.machines.map((one) =>
        near.includes(one) ? one : { ...one, isGone: true },
      )
      return openAt({ ...world, machines }, machine)
    }),
  )
}

export function ask(
  federation: Federation,
  machine: Machine,
  event: Unnamed<LoopEvent>,
): MachineResponse {
  let response: MachineResponse | undefined
  federation.world.ask(machine, {
    times: 100,
    ask: (request) => ({ ...event, request }),
    answered: (answer) => (response = answer),
  })
  waitFor(federation, () => (response ? [] : [`${siteOf(machine)} ignores ${event.kind}`]))
  return response!
}

/** Repeats a request until it succeeds. */
export function insist(
  federation: Federation,
  machine: Machine,
  event: Unnamed<LoopEvent>,
): MachineResponse {
  let response: MachineResponse | undefined
  waitFor(federation, () => {
    response = ask(federation, machine, event)
    return response.kind === 'refused'
      ? [`${siteOf(machine)} refuses ${event.kind}: ${response.detail}`]
      : []
  })
  return response!
}

export function operate(
  federation: Federation,
  machine: Machine,
  asked: OperatorRequest,
): MachineResponse {
  return insist(federation, machine, { kind: 'operatorRequested', asked })
}

/** Advances all clocks at a moment when no message or commit is in progress. */
export function skip(federation: Federation, ms: number): void {
  const { world } = federation
  let before: string | undefined
  waitFor(federation, () => {
    const isQuiet = before === world.hash()
    before = world.hash()
    return isQuiet ? [] : ['the sites never stop sending messages']
  })
  world.time.skip(ms)
  wait(federation, 2_000)
}
