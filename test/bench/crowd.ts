// Measures the cost of one job in the state machines of its home and its host, with 10,000 other
// jobs waiting at the home and with none. It runs in memory, without disk, network or scheduler.

import type { JobId } from '../../protocol/base/ids.ts'
import {
  commit,
  federation,
  pass,
  runAll,
  submitJob,
  takeAll,
  view,
  type Site,
  type World,
} from '../protocol/machine/pair.ts'
import { jobWith } from '../sim/actors/users.ts'
import { paired, timeFigure, type Figure } from './results.ts'

const others = 10_000
const rounds = 15

const change = { place: 'remote', inputs: '', inputs_bytes: 0, tasks: '1', array: 1 } as const

/** The jobs are held, and each has a distant deadline. */
function crowded(world: World, home: Site, count: number): void {
  const held = jobWith({ ...change, name: 'other', hold: 1 })
  submitJob(world, home, held)
  const [job, note] = [view(home).get('jobs', held.id)!, view(home).get('jobNotes', held.id)!]
  for (let at = 0; at < count; at++) {
    const id = at.toString(16).padStart(12, '0') as JobId
    commit(home, [
      { table: 'jobs', key: id, value: { ...job, id } },
      { table: 'jobNotes', key: id, value: note },
      { table: 'timers', key: `wait/${id}`, value: world.nowMs + 10 ** 9 + at },
    ])
  }
}

/** Returns the CPU time in seconds. */
function oneJob(count: number): number {
  const [world, home, host] = federation(2, [{ jobsOpenMax: 100_000 }])
  crowded(world, home!, count)
  // Warm up, because a running daemon has already processed other jobs.
  submitJob(world, home!, jobWith({ ...change, name: 'first', hold: 1 }))
  pass(world, 1_000)
  const before = process.cpuUsage()
  submitJob(world, home!, jobWith(change))
  pass(world, 5_000)
  runAll(world, host!)
  takeAll(world, home!)
  pass(world, 20_000)
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1e6
}

export async function crowdFigures(): Promise<Figure[]> {
  oneJob(0)
  const pairs = await paired(
    rounds,
    async () => oneJob(others),
    async () => oneJob(0),
  )
  return [timeFigure(`one job among ${others} held jobs`, 'one job alone', pairs)]
}
