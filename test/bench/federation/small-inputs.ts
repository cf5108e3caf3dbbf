// Measures an array whose directory has many small files at an embedded host, from `sbatch --wait`
// to its exit, against the same array in an empty directory. All settings are defaults.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../../e2e/command.ts'
import type { Site } from '../../e2e/site.ts'
import { assert, type Context } from '../../harness.ts'
import { paired, rateFigure, seconds, type Figure } from '../results.ts'
import { command, openSites, timeoutMs } from './sites.ts'

const rounds = 3
const tasks = 40
const files = 2_000

export async function figures(ctx: Context, program: string): Promise<Figure[]> {
  const [home, host] = (await openSites(ctx, program, [
    { name: 'home.example' },
    { name: 'host.example' },
  ])) as [Site, Site]
  const [compat, HOME, empty, many] = [join(ctx.tmp(), 'bin'), ctx.tmp(), ctx.tmp(), ctx.tmp()]
  for (let file = 0; file < files; file++) {
    mkdirSync(join(many, `d${file % 40}`), { recursive: true })
    writeFileSync(join(many, `d${file % 40}/f${file}`), `${file}\n`.padEnd(4_096))
  }
  await command(home, HOME, ['compat', compat])
  const env = { HOME, GRIDNODE_DIR: home.directory }
  const args = [
    `--clusters=${host.name}`,
    `--array=1-${tasks}`,
    ...'--mem=64M --time=2 --output=/dev/null --wait --wrap true'.split(' '),
  ]
  const rateIn = (cwd: string) => async (): Promise<number> => {
    const submit = async (): Promise<void> => {
      const { code, err } = await run(join(compat, 'sbatch'), args, { env, cwd, timeoutMs })
      assert.equal(code, 0, err)
    }
    return tasks / (await seconds(submit))
  }
  const pairs = await paired(rounds, rateIn(many), rateIn(empty))
  return [rateFigure(`${tasks} tasks with ${files} inputs`, 'without inputs', 'tasks/s', pairs)]
}
