// Kills, requeues and holds the proxies of `--kind hand-over`, and crashes their controllers.

import { seededRandom } from '../random.ts'
import type { Federation } from '../swf/federation.ts'
import type { NativeUsers } from './native-users.ts'
import type { OwnJob } from './own-jobs.ts'

/** A task may run once more for each hold, each move that a crash has undone, and each requeue that crosses its end. */
export interface Repeated {
  readonly own: OwnJob
  readonly task: number
}

const faults = ['controller crash', 'proxy crash', 'requeue', 'hold'] as const
const gapMsMax = 90_000

/** The result grows during the run. */
export function disturbProxies(
  { time }: Federation,
  natives: NativeUsers,
  { seed, isFaulty, log }: { seed: number; isFaulty: () => boolean; log: (text: string) => void },
): readonly Repeated[] {
  const random = seededRandom(seed, 'proxy faults')
  const repeated: Repeated[] = []

  function inject(): void {
    if (!isFaulty()) return
    time.after(random.int(gapMsMax), inject)
    const all = natives
      .users()
      .flatMap(({ site, overflow }) => overflow?.forwarded().map((one) => ({ site, ...one })) ?? [])
    const running = all.filter(({ slurm }) => slurm.proxy?.isAlive)
    if (running.length === 0) return
    const victim = random.pick(running)
    const { site, slurm } = victim
    const controller = natives.homes[site]!
    if (controller.silentMs() > 0) return
    const fault = random.pick(faults)
    const forMs = random.int(random.pick([2_000, 60_000]))
    log(`fault at site ${site}: ${fault} for ${forMs} ms`)
    if (fault === 'proxy crash') slurm.killProxy()
    else if (fault === 'controller crash') {
      controller.silence(forMs)
      controller.restart()
      for (const one of all.filter((other) => other.site === site))
        if (one.slurm.restore()?.isOnProxyNodes && !one.slurm.read().isOnProxyNodes)
          repeated.push(one)
    } else if (fault === 'requeue') {
      const proxy = slurm.proxy!
      // [FORWARD-8] A job that has its outcome runs again, as it does at home.
      if (slurm.requeue()) time.after(gapMsMax, () => proxy.isDone && repeated.push(victim))
    } else if (slurm.requeue(true)) {
      repeated.push(victim)
      // A crash can undo the first release.
      const release = (): void => {
        if (slurm.read().isHeld) slurm.change({ isHeld: false })
        if (!slurm.isSaved()) slurm.whenUp(1_000, release)
      }
      slurm.whenUp(forMs, release)
    }
  }

  time.after(random.int(gapMsMax), inject)
  return repeated
}
