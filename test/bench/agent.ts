// Measures the CPU time that a user's agent and its commands take while one native job waits.

import { readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { openPbsHome } from '../e2e/agent/pbs-home.ts'
import { eventually } from '../harness.ts'
import { benchContext } from './context.ts'
import { currentProgram, latestRelease, releasedProgram } from './programs.ts'
import { timeFigure, type Figure } from './results.ts'

const [warmUpMs, measuredMs] = [20_000, 60_000]

/** Both agents run at the same time, each at a site of its own. */
export async function agentFigures(): Promise<Figure[]> {
  const ctx = benchContext()
  try {
    const pids: number[] = []
    for (const program of [currentProgram, await releasedProgram(ctx)]) {
      const user = await (await openPbsHome(ctx, [])).userIn(ctx.tmp(), {}, program)
      await user.submit('true')
      const pid = (await eventually(user.agent))!
      ctx.after(() => process.kill(pid))
      pids.push(pid)
    }
    await pause(warmUpMs)
    const before = pids.map(cpuSeconds)
    await pause(measuredMs)
    const [ours = 0, peer = 0] = pids.map((pid, at) => cpuSeconds(pid) - before[at]!)
    const name = 'CPU time of an agent with one waiting job, per minute'
    return [timeFigure(name, `release ${latestRelease}`, [{ ours, peer }])]
  } finally {
    await ctx.end()
  }
}

function cpuSeconds(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0) / 100
}
