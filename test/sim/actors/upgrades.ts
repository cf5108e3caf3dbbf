// Upgrades the sites to the next protocol number, one by one and without draining [PROTOCOL-4].

import { seededRandom } from '../random.ts'
import { crash } from '../site/machine.ts'
import type { World } from '../world-state.ts'

/** All sites have upgraded before the faults end, so that every job can finish. */
export function startUpgrades(world: World): void {
  const { profile, time, machines } = world
  if (!profile.upgrades) return
  const random = seededRandom(profile.seed, 'upgrades')
  for (const machine of machines) {
    time.after(random.between(1_000, profile.minutes * 50_000), () => {
      machine.protocol += 1
      world.log(`${machine.identity.site} upgrades to protocol ${machine.protocol}`)
      if (machine.process) crash(machine, 'upgrade')
    })
  }
}
