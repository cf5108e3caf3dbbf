// Drives the kind `copies`. Native jobs fill all sites and end at about the same moment, so that
// originals and copies get cores together. Faults and the owners' commands aim at that moment.

import { cutBetween } from '../faults.ts'
import { isFaultless } from '../profile.ts'
import { seededRandom, type Random } from '../random.ts'
import { crash, type Machine } from '../site/machine.ts'
import type { World } from '../world-state.ts'
import { askFor } from './job-control.ts'

/** The right to run passes from an original to a copy within about this time. */
const transferMs = 3_000

const crashPoints = ['controlTranche', 'openGate', 'cancelTranche', 'send acks', 'send reports']
  .flatMap((effect) => [`before ${effect}`, `after ${effect}`])
  .concat('result commandDone')

/** Must be called after `world.point` is set. */
export function startRaces(world: World): void {
  const { profile, time, machines, point } = world
  if (!profile.races) return
  const random = seededRandom(profile.seed, 'races')
  const traps = new Map<Machine, string>()
  world.point = (machine, what) =>
    point(machine, what) || (!world.healed && traps.get(machine) === what && traps.delete(machine))

  const wave = (): void => {
    if (world.healed) return
    const fullMs = random.pick([20_000, 45_000, 70_000])
    const spreadMs = random.pick([0, 1, 1, 2, 2, 4, 10]) * transferMs
    const soon = (act: () => void): void =>
      void time.after(fullMs + random.between(-500, transferMs), () => world.healed || act())
    for (const machine of machines) {
      // Most originals are at the first site, and win unless a copy has a lead.
      const laterMs =
        machine === machines[0] ? random.between(spreadMs / 4, spreadMs) : random.int(spreadMs / 10)
      machine.scheduler.fill!(fullMs + laterMs)
      if (random.bernoulli(300)) soon(() => actAsOwner(world, machine, random))
      if (isFaultless(profile)) continue
      if (random.bernoulli(250)) soon(() => traps.set(machine, random.pick(crashPoints)))
      if (random.bernoulli(80)) soon(() => crash(machine, 'power'))
      if (random.bernoulli(150)) soon(() => isolate(world, machine, random))
    }
    time.after(fullMs + spreadMs + 1_000, wave)
  }
  wave()
}

/** The longest partition outlasts the home's patience with a silent winner. */
function isolate(world: World, machine: Machine, random: Random): void {
  const ms = random.pick([3_000, 20_000, 70_000, 14_000 * world.profile.leaseSeconds])
  world.log(`partition: ${machine.identity.site} for ${ms} ms`)
  world.time.after(ms, cutBetween(world.network, world.machines, new Set([machine])))
}

function actAsOwner(world: World, home: Machine, random: Random): void {
  const queued = world.machines.flatMap(({ scheduler, jobOfTranche }) =>
    scheduler
      .observe()
      .filter(({ status }) => status.kind === 'queued')
      .map(({ tranche }) => world.jobs.get(jobOfTranche.get(tranche)!)!)
      .filter(({ site }) => site === home.identity.site),
  )
  if (queued.length === 0) return
  const { signed } = random.pick(queued)
  const verb = random.pick(['hold', 'hold', 'release', 'cancel'] as const)
  if (verb === 'cancel') return world.cancel(home, signed.id)
  askFor(world, home, signed, { verb })
  if (verb === 'release') return
  const heldMs = random.pick([100, 1_000, transferMs, 20_000])
  world.time.after(heldMs, () => askFor(world, home, signed, { verb: 'release' }))
}
