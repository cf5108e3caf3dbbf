// Measures the time from the last line of a batch job at another site until its result is in the
// user's directory, while no command runs. The baseline waits for the job and then fetches it.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { run } from '../../e2e/command.ts'
import type { Site } from '../../e2e/site.ts'
import { assert, type Context } from '../../harness.ts'
import { paired, timeFigure, type Figure } from '../results.ts'
import { command, openSites } from './sites.ts'

const rounds = 5
const watchMs = 10
const arrivalMsMax = 300_000

export async function figures(ctx: Context, program: string): Promise<Figure[]> {
  const [home, host] = (await openSites(ctx, program, [
    { name: 'home.example' },
    { name: 'host.example' },
  ])) as [Site, Site]
  const [compat, HOME] = [join(ctx.tmp(), 'bin'), ctx.tmp()]
  await command(home, HOME, ['compat', compat])
  const env = { HOME, GRIDNODE_DIR: home.directory, GRIDNODE_BATCH_OPTIONS: `--sites ${host.name}` }
  // The lengths differ, so that a process that polls is not always met in the same phase.
  let length = 10
  const script = (): string => `sleep ${(length += 0.5)}; date +%s%3N >end`
  const secondsSince = (path: string): number =>
    (Date.now() - Number(readFileSync(path, 'utf8'))) / 1_000
  const inBackground = async (): Promise<number> => {
    const cwd = ctx.tmp()
    const args = ['--mem=64M', '--time=1', '--wrap', script()]
    const { code, err } = await run(join(compat, 'sbatch'), args, { env, cwd })
    assert.equal(code, 0, err)
    const deadlineEpochMs = Date.now() + arrivalMsMax
    while (!existsSync(join(cwd, 'end')) && Date.now() < deadlineEpochMs) await sleep(watchMs)
    return secondsSince(join(cwd, 'end'))
  }
  const byCommands = async (): Promise<number> => {
    const cwd = ctx.tmp()
    const submit = ['submit', '--quiet', '--sites', host.name, '--out', 'end', '--']
    const job = (await command(home, cwd, [...submit, 'sh', '-c', script()])).trim()
    await command(home, cwd, ['wait', '--fetch', '.', job])
    return secondsSince(join(cwd, 'end'))
  }
  const pairs = await paired(rounds, inBackground, byCommands)
  console.log(`copy-back: at most ${Math.max(...pairs.map(({ ours }) => ours))} s`)
  return [timeFigure("result after a task's end (goal: 2 s)", 'gridnode wait --fetch', pairs)]
}
