// Simulates a site that leaves permanently, either abruptly or with notice. With notice, it drains
// and leaves once its own jobs and all guest work have ended, or after a timeout. The other
// operators close their accounts with it at different times. Its open holds may remain in their
// ledgers, but none of their jobs may wait for it.

import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { seededRandom } from '../random.ts'
import { crash, type Machine } from '../site/machine.ts'
import type { World } from '../world-state.ts'

const lookMs = 2_000
const patienceMs = 120_000

export function startLeaving(world: World): void {
  const { profile, time, machines } = world
  const { leaveAfterMs } = profile.faults
  // At least two sites must remain, and a site that joins late may not be a member yet.
  const most = profile.late ? machines.length - 1 : machines.length
  if (leaveAfterMs === 0 || most < 3) return
  const random = seededRandom(profile.seed, 'leaving')
  const drawn = random.int(most)
  // The second site invites a late joiner, because an invitation from a departed site is not valid.
  const machine = machines[profile.late && drawn === 1 ? 0 : drawn]!
  const withNotice = random.bernoulli(600)
  time.after(
    random.between(Math.floor(leaveAfterMs / 4), Math.floor((leaveAfterMs * 7) / 4)),
    () => {
      if (world.healed) return
      if (!withNotice) return leave(world, machine)
      world.log(`${machine.identity.site} takes no new work: it will leave`)
      machine.draining = true
      // The setting is read at startup.
      if (machine.process) crash(machine, 'restarted by its operator')
      const until = time.now() + patienceMs
      const look = (): void => {
        const isDone = machine.process !== undefined && !hasWork(machine)
        if (isDone || world.healed || time.now() > until) leave(world, machine)
        else time.after(lookMs, look)
      }
      time.after(lookMs, look)
    },
  )
}

function hasWork({ process }: Machine): boolean {
  const jobs = (process?.loop.tables.get('jobs')?.values() ?? []) as Iterable<CoreTables['jobs']>
  for (const { state } of jobs) if (state.kind !== 'ended') return true
  return (process?.loop.tables.get('hostTranches')?.size ?? 0) > 0
}

function leave(world: World, machine: Machine): void {
  const { site } = machine.identity
  world.log(`${site} is gone for good`)
  machine.isGone = true
  if (machine.process) crash(machine, 'it is switched off')
  const random = seededRandom(world.profile.seed, 'closing')
  for (const other of world.machines) {
    if (other === machine) continue
    const verb = world.machines.indexOf(other) % 2 === 0 ? 'retire' : 'close'
    const say = (): void =>
      world.ask(other, {
        times: 1_000,
        ask: (request) => ({
          kind: 'operatorRequested',
          request,
          asked: { verb, site, forgive: true },
        }),
        answered(answer) {
          world.log(`operator of ${other.identity.site} closes with ${site}: ${answer.kind}`)
          // The site may not have noticed yet that the other is unreachable.
          const isMember = other.process?.loop.tables.get('members')?.has(site) === true
          if (answer.kind === 'refused' && isMember) world.time.after(10_000, say)
        },
      })
    world.time.after(random.between(5_000, 200_000), say)
  }
}
