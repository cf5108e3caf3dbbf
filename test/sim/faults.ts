// Injects faults: crashes at random times and crash points, broken connections, partitions,
// unresponsive schedulers and failing disks. Each kind occurs at roughly exponential intervals,
// drawn from its own random stream.

import type { Network } from './network.ts'
import type { Profile } from './profile.ts'
import { seededRandom, type Random } from './random.ts'
import { crash, longOutage, type Machine } from './site/machine.ts'
import { startMachine } from './site/process.ts'
import { planRestores } from './site/restoring.ts'
import type { VirtualTime } from './virtual-time.ts'

export interface FaultWorld {
  readonly time: VirtualTime
  readonly network: Network
  readonly profile: Profile
  readonly machines: readonly Machine[]
  readonly log: (text: string) => void
}

export interface FaultPlan {
  /** Returns true if this machine crashes at this point. */
  point(machine: Machine, what: string): boolean
  /** Stops injecting faults, and ends the current ones. */
  heal(): void
}

export function planFaults(world: FaultWorld): FaultPlan {
  const { time, network, profile, machines } = world
  const { faults, seed } = profile
  const fuses = new Map<Machine, number>()
  const traps = new Map<Machine, string>()
  const cuts = new Set<() => void>()
  const staging = seededRandom(seed, 'fault staging')
  let healed = false

  const every = (name: string, meanMs: number, act: (random: Random) => void): void => {
    if (meanMs === 0) return
    const random = seededRandom(seed, `fault ${name}`)
    const next = (): void => {
      time.after(random.between(Math.floor(meanMs / 4), Math.floor((meanMs * 7) / 4)), () => {
        if (healed) return
        act(random)
        next()
      })
    }
    next()
  }

  const running = (): Machine[] => machines.filter(({ process }) => process !== undefined)

  every('crash', faults.crashEveryMs, (random) => {
    const up = running()
    if (up.length === 0) return
    const machine = random.pick(up)
    // Most crashes occur between two writes or effects, where they are most harmful.
    if (random.bernoulli(550)) traps.set(machine, random.pick(painful))
    else if (random.bernoulli(600)) fuses.set(machine, random.int(12))
    else crash(machine, 'power')
  })
  every('break', faults.breakEveryMs, (random) => {
    if (machines.length < 2) return
    const [left, right] = [random.pick(machines), random.pick(machines)]
    if (left !== right) network.breakOff(left.identity.site, right.identity.site)
  })
  every('partition', faults.partitionEveryMs, (random) => {
    const side = new Set(machines.filter(() => random.bernoulli(500)))
    const mend = cutBetween(network, machines, side)
    cuts.add(mend)
    world.log(`partition: ${[...side].map(({ identity }) => identity.site).join(', ') || 'none'}`)
    const long = random.bernoulli(300)
    time.after(random.between(1_000, long ? 150_000 : 20_000), () => {
      cuts.delete(mend)
      mend()
    })
  })
  every('silence', faults.silenceEveryMs, (random) => {
    const machine = random.pick(machines)
    const ms = random.between(1_000, 6_000) * profile.leaseSeconds
    if (random.bernoulli(500) && machine.process) {
      crash(machine, longOutage)
      return void time.after(ms, () => startMachine(machine))
    }
    const mend = cutBetween(network, machines, new Set([machine]))
    cuts.add(mend)
    world.log(`partition: ${machine.identity.site}`)
    time.after(ms, () => {
      cuts.delete(mend)
      mend()
    })
  })
  every('outage', faults.outageEveryMs, (random) => {
    const { scheduler, identity } = random.pick(machines)
    scheduler.reachable = false
    world.log(`the scheduler of ${identity.site} does not answer`)
    time.after(random.between(1_000, 40_000), () => {
      scheduler.reachable = true
    })
  })
  planSlowerFaults(world, every)
  const restores = planRestores(world)
  every('restore', faults.restoreEveryMs, (random) => restores.restore(random))
  every('rot', faults.rotEveryMs, (random) => restores.rot(random))
  every('disk', faults.diskFailureEveryMs, (random) => {
    const up = running()
    if (up.length > 0) random.pick(up).disk.failNext()
  })

  return {
    point(machine, what) {
      if (healed) return false
      // Random crashes rarely hit staging, which is where a takeover differs from a restart.
      if (faults.takeovers > 0 && what === 'result trancheStaged' && staging.bernoulli(200))
        return true
      if (traps.get(machine) === what) {
        traps.delete(machine)
        return true
      }
      const left = fuses.get(machine)
      if (left === undefined) return false
      if (left > 0) fuses.set(machine, left - 1)
      else fuses.delete(machine)
      return left === 0
    },
    heal() {
      healed = true
      for (const mend of cuts) mend()
      for (const { scheduler } of machines) scheduler.reachable = true
      eachLink(machines, (left, right) => {
        network.hear(left, right)
        network.narrow(left, right, undefined)
      })
    },
  }
}

type Every = (name: string, meanMs: number, act: (random: Random) => void) => void

/** Injects slow or one-way links, clock changes and drained sites. */
function planSlowerFaults(
  { time, network, profile, machines, log }: FaultWorld,
  every: Every,
): void {
  const { faults } = profile
  const link = (random: Random): [string, string] | undefined => {
    const [left, right] = [random.pick(machines), random.pick(machines)]
    return left === right ? undefined : [left.identity.site, right.identity.site]
  }
  every('deaf', faults.deafEveryMs, (random) => {
    const ends = link(random)
    if (!ends) return
    log(`${ends[1]} hears nothing of ${ends[0]}`)
    network.deafen(...ends)
    time.after(random.between(1_000, 60_000), () => network.hear(...ends))
  })
  every('slow', faults.slowEveryMs, (random) => {
    const ends = link(random)
    if (!ends) return
    const bytesPerMs = random.pick([1, 4, 20])
    log(`${ends.join(' and ')} have ${bytesPerMs} bytes a millisecond`)
    network.narrow(...ends, bytesPerMs)
    time.after(random.between(5_000, 60_000), () => network.narrow(...ends, undefined))
  })
  every('clock', faults.clockEveryMs, (random) => {
    const machine = random.pick(machines)
    const byMs = random.between(-150_000, 150_000)
    machine.skewMs += byMs
    log(`the clock of ${machine.identity.site} is set by ${byMs} ms`)
  })
  every('drain', faults.drainEveryMs, (random) => {
    const machine = random.pick(machines)
    machine.draining = !machine.draining
    log(`${machine.identity.site} ${machine.draining ? 'takes no new work' : 'takes work again'}`)
    // The setting is read at startup.
    if (machine.process) crash(machine, 'restarted by its operator')
  })
}

function eachLink(machines: readonly Machine[], act: (left: string, right: string) => void): void {
  for (const left of machines) {
    for (const right of machines) {
      if (left !== right) act(left.identity.site, right.identity.site)
    }
  }
}

/** Points at which a crash leaves an operation incomplete. */
const painful: readonly string[] = [
  'stageTranche',
  'submitTranche',
  'collectTask',
  'collectResult',
  'removeTranche',
  'cancelTranche',
  'send statements',
  'send documents',
  'send reports',
  'send acks',
  'send answer',
  'send announce',
  'answer',
  'mergeInputs',
  'releaseInputs',
  'send contract_closed',
]
  .flatMap((effect) => [`before ${effect}`, `after ${effect}`])
  .concat(
    [
      'trancheStaged',
      'trancheSubmitted',
      'trancheSubmitFailed',
      'taskCollected',
      'resultTaken',
      'resultFailed',
      'trancheRemoved',
      'trancheStagingFailed',
    ].map((event) => `result ${event}`),
  )

/**
 * Cuts every connection between `side` and the other sites. Returns a function that restores them.
 */
export function cutBetween(
  network: Network,
  machines: readonly Machine[],
  side: ReadonlySet<Machine>,
): () => void {
  const pairs = machines.flatMap((left) =>
    machines
      .filter((right) => side.has(left) && !side.has(right))
      .map((right): [string, string] => [left.identity.site, right.identity.site]),
  )
  for (const [left, right] of pairs) network.cut(left, right)
  return () => {
    for (const [left, right] of pairs) network.mend(left, right)
  }
}
