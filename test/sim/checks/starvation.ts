// Checks that no job starves [LAW-9]. After the faults, one user keeps all sites busy with narrow
// jobs, and each user submits a job as wide as the largest site. These jobs, and all earlier ones that
// fit an undrained site and are still open, must start within a fixed time.
//
// Nothing is read from a daemon's memory: the schedulers show the starts, and the disks the jobs' ends.

import type { Job } from '../../../protocol/machine/model/home-records.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { remaining } from '../actors/liars.ts'
import { jobWith } from '../actors/users.ts'
import { hasStream } from '../queue-settings.ts'
import { seededRandom } from '../random.ts'
import type { Machine } from '../site/machine.ts'
import type { SubmittedJob, World } from '../world-state.ts'
import { requireThat } from './oracle.ts'

/** Five minutes until a job of one core is starving, and ten for the starving jobs before it. */
const waitMinutesMax = 15
const sampleMs = 5_000
/** The stream has filled the queues by then. */
const wideAfterMs = 30_000

export function fitsSite({ cores, gpus = 0 }: JobDocument, { profile }: Machine): boolean {
  return cores <= profile.size.cores && gpus <= (profile.size.gpus ?? 0)
}

export function isDrained({ draining, disk }: Machine): boolean {
  return draining || disk.has('drained', 'own')
}

export function watchStarvation(world: World, counts: Record<string, number>): void {
  const { profile, time, machines } = world
  // A dishonest host can keep a task for much longer.
  if (!hasStream(profile.seed) || profile.liar) return
  const streamUser = seededRandom(profile.seed, 'stream user').pick(['ada', 'cat', 'cat'])
  let elapsedMs = 0
  let submitted = 0
  const submit = (name: string, user: string, cores: number): void => {
    const request = { name, user, cores, start_within_seconds: 86_400 }
    world.submit(remaining(machines)[0]!, jobWith(request))
  }
  const sample = (): void => {
    if (!world.healed) return void time.after(sampleMs, sample)
    const sizes = remaining(machines).map((one) => one.profile.size.cores)
    for (const user of elapsedMs === wideAfterMs ? profile.queues!.owners.keys() : []) {
      submit(`wide-${user}`, user, Math.max(...sizes))
    }
    const waiting = waitingJobs(world)
    const [stream, watched] = [waiting.filter(isNarrow), waiting.filter((one) => !isNarrow(one))]
    if (watched.length === 0 && elapsedMs > wideAfterMs) {
      counts['streams'] = 1
      counts['seconds of streams'] = elapsedMs / 1_000
      for (const { site, signed } of stream) world.cancel(machineOf(world, site), signed.id)
      return
    }
    requireThat(elapsedMs < waitMinutesMax * 60_000, 'no starvation', () => {
      const names = watched.map(({ signed }) => `${signed.document.name} (${signed.id})`)
      return `not started after ${waitMinutesMax} minutes and ${submitted} narrow jobs: ${names.join(', ')}`
    })
    // More than the hosts' queues take, so that some are always pending.
    const depth = 2 * sizes.reduce((sum, cores) => sum + cores)
    for (let at = stream.length; at < depth; at++) submit(`narrow-${++submitted}`, streamUser, 1)
    elapsedMs += sampleMs
    time.after(sampleMs, sample)
  }
  time.after(sampleMs, sample)
}

function isNarrow({ signed }: SubmittedJob): boolean {
  return signed.document.name.startsWith('narrow-')
}

function machineOf({ machines }: World, site: string): Machine {
  return machines.find(({ identity }) => identity.site === site)!
}

/** Returns the jobs that fit a site, have not ended, and of which no scheduler has started a task. */
function waitingJobs(world: World): SubmittedJob[] {
  const sites = remaining(world.machines)
  const history = world.machines.flatMap(({ scheduler }) => scheduler.history!)
  const started = new Set(history.map(({ submission }) => submission.job!.name))
  return [...world.jobs.values()].filter(({ site, signed: { id, document }, answered }) => {
    const home = machineOf(world, site)
    if (started.has(document.name) || !sites.includes(home)) return false
    const stored = home.disk.get('jobs', id) as Job | undefined
    const isOpen = stored ? stored.state.kind === 'open' : !answered
    return isOpen && sites.some((one) => !isDrained(one) && fitsSite(document, one))
  })
}
