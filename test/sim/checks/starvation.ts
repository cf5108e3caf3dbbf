// Checks that no job starves [LAW-9]. After the faults, one user keeps all sites busy with narrow
// jobs, and each user submits a job as wide as the largest site. These jobs, and all earlier ones that
// fit an undrained site and are still open, must start within a fixed time.
//
// Nothing is read from a daemon's memory: the schedulers show the starts, and the disks the jobs' ends.

import { trancheIdOf } from '../../../protocol/base/ids.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { remaining } from '../actors/liars.ts'
import { jobWith } from '../actors/users.ts'
import { hasStream } from '../queue-settings.ts'
import { seededRandom } from '../random.ts'
import { rows, type Machine } from '../site/machine.ts'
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

/** [RECOVER-4] [EXPOSURE-2] A host refuses a restored home until its open claims are resolved. */
export function awaitsOperator({ identity, restores, disk }: Machine, host: Machine): boolean {
  const isLost = ({ sid, state, contract }: CoreTables['ledgerHolds']): boolean =>
    state === 'held' &&
    (host.disk.get('exposed', contract) as CoreTables['exposed'] | undefined)?.home ===
      identity.site &&
    !disk.has('homeTranches', trancheIdOf(sid))
  return restores > 0 && rows(host, 'ledgerHolds').some(isLost)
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
    const stream = waiting.filter(isNarrow)
    const watched = waiting.filter((one) => !isNarrow(one) && hasHost(world, one))
    if (watched.length === 0 && elapsedMs > wideAfterMs) {
      counts['streams'] = 1
      counts['seconds of streams'] = elapsedMs / 1_000
      // A wide job without a host would otherwise wait for a day.
      const own = waiting.filter(({ signed }) => /^(narrow|wide)-/.test(signed.document.name))
      for (const { site, signed } of own) world.cancel(machineOf(world, site), signed.id)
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

function hasHost(world: World, { site, signed }: SubmittedJob): boolean {
  const home = machineOf(world, site)
  return remaining(world.machines).some(
    (host) => !isDrained(host) && fitsSite(signed.document, host) && !awaitsOperator(home, host),
  )
}

function machineOf({ machines }: World, site: string): Machine {
  return machines.find(({ identity }) => identity.site === site)!
}

/** Returns the jobs that have not ended, and of which no scheduler has started a task. */
function waitingJobs(world: World): SubmittedJob[] {
  const sites = remaining(world.machines)
  const history = world.machines.flatMap(({ scheduler }) => scheduler.history!)
  const started = new Set(history.map(({ submission }) => submission.job!.name))
  return [...world.jobs.values()].filter(({ site, signed: { id, document }, answered }) => {
    const home = machineOf(world, site)
    if (started.has(document.name) || !sites.includes(home)) return false
    const stored = home.disk.get('jobs', id) as Job | undefined
    return stored ? stored.state.kind === 'open' : !answered
  })
}
