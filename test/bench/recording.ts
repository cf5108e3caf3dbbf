// Measures the CPU time that the recorder of lookups adds to a Python job of a minute. The job imports
// many modules, and then reads, analyzes and writes files. It runs once in each way,
// at the same time, because the CPU time of a shared machine varies with its load.

import { execFile } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { recorderName, recorderPrefix, recorderProgram } from '../../node/host/lookups/recorder.ts'
import { assert } from '../harness.ts'
import { benchContext } from './context.ts'
import type { Figure } from './results.ts'

const jobSeconds = 60
const job = join(import.meta.dirname, 'programs/analyze-samples.py')
const reaper = join(import.meta.dirname, 'programs/cpu-of-all.py')

export async function recordingFigures(): Promise<Figure[]> {
  const ctx = benchContext()
  try {
    /** Returns the CPU seconds of all processes, and of those that are not the job. */
    const measure = async (prefix: readonly string[], samples: number) => {
      const cwd = ctx.tmp()
      mkdirSync(join(cwd, '.gridnode'))
      writeFileSync(join(cwd, '.gridnode', recorderName), recorderProgram)
      const args = [reaper, ...prefix, 'python3', job, String(samples)]
      const { stdout } = await promisify(execFile)('python3', args, { cwd })
      const [own = 0, all = 0] = stdout.trim().split('\n').map(Number)
      return { cwd, all, others: all - own }
    }
    const [short, long] = await Promise.all([measure([], 20), measure([], 220)])
    const samples = Math.round((200 * jobSeconds) / (long.all - short.all))
    const [plain, recorded] = await Promise.all([
      measure([], samples),
      measure(recorderPrefix, samples),
    ])
    assert.match(readFileSync(join(recorded.cwd, '.gridnode/lookups'), 'utf8'), /^missing /m)
    const share = ((100 * recorded.others) / (recorded.all - recorded.others)).toFixed(1)
    console.log(`recording: ${samples} samples; the recorder's own processes took ${share}%`)
    return [
      {
        name: 'CPU time of a recorded Python job (goal: 0.95)',
        ours: `${recorded.all.toFixed(1)} s`,
        peerName: 'not recorded',
        peer: `${plain.all.toFixed(1)} s`,
        ratio: (plain.all / recorded.all).toFixed(3),
      },
    ]
  } finally {
    await ctx.end()
  }
}
