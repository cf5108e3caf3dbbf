// Tests `explain`, which shows what a script requests, even if a part of it is unsupported.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite, type Context } from '../../harness.ts'
import { fixtureNode, run, type Ran } from '../fixture-node.ts'

const explain = suite('gridnode explain')

async function explained(ctx: Context, lines: string, ...args: readonly string[]): Promise<Ran> {
  const cwd = ctx.tmp()
  writeFileSync(join(cwd, 'job.sh'), `#!/bin/sh\n${lines}\n`)
  return await run(ctx, ['explain', '--dir', cwd, ...args, 'job.sh'], { cwd })
}

explain('shows each value with its source line, and marks defaults', async (ctx) => {
  const { code, out } = await explained(ctx, '#SBATCH -n 4 -t 90\n#SBATCH --nice')
  assert.equal(code, 0)
  assert.match(out, /cores +4 +line 2: #SBATCH -n/)
  assert.match(out, /processes +4 +line 2: #SBATCH -n/)
  assert.match(out, /budget +\S+ cr or more +default/)
  assert.match(out, /line 3: #SBATCH --nice: each site sets its own scheduling policy/)
})

explain('shows the valid directives of a rejected script, without defaults', async (ctx) => {
  const lines = '#SBATCH --nodefile=f -N 2\n#SBATCH --ntasks-per-node=4 --bb=x'
  const { code, out } = await explained(ctx, lines)
  assert.equal(code, 1)
  assert.match(out, /cannot be submitted\n +line 2: #SBATCH --nodefile: .*\n.*--bb/)
  assert.match(out, /valid directives[^]*cores +8 +line 2/)
  assert.equal(/default/.test(out), false)
  const json = JSON.parse((await explained(ctx, lines, '--json')).out) as {
    size: { cores: number }
    refused: { line: number; option: string }[]
  }
  assert.equal(
    [json.size.cores, json.refused.map(({ line, option }) => [line, option])],
    [
      8,
      [
        [2, '#SBATCH --nodefile'],
        [3, '#SBATCH --bb'],
      ],
    ],
  )
})

explain('queries the daemon for the node size when a script requests a whole node', async (ctx) => {
  const info = { node: { cores: 12, memoryMib: 48_000 } }
  const { directory } = await fixtureNode(ctx, { 'GET /v1/info': { json: info } })
  const cwd = ctx.tmp()
  writeFileSync(join(cwd, 'job.sh'), '#!/bin/sh\n#SBATCH --exclusive\n#SBATCH --mem=0\n')
  const { code, out } = await run(ctx, ['explain', '--dir', directory, 'job.sh'], { cwd })
  assert.equal(code, 0)
  assert.match(out, /cores +12 +line 2: #SBATCH --exclusive/)
  assert.match(out, /memory +48000 MiB +line 3: #SBATCH --mem/)
  assert.match(out, /interpreted as 12 cores, the most common node size at this site/)
})

explain('reads a site template, and takes its parameters from the options', async (ctx) => {
  const cwd = ctx.tmp()
  mkdirSync(join(cwd, 'templates'))
  writeFileSync(
    join(cwd, 'templates/count.sh'),
    '#!/bin/sh\n#GRID-ASK cores "How many?" 2 1-4\n#GRID-ASK MODEL "Which?" small\n',
  )
  const told = (...args: readonly string[]) =>
    run(ctx, ['explain', '--dir', cwd, '--template', ...args], { cwd })
  const { out } = await told('count', '--env', 'MODEL=$(id)')
  assert.match(out, /^count: [^]*cores +2 +line 2[^]*variables +MODEL=\$\(id\) /)
  assert.match((await told('count', '-c', '5')).err, 'cores: expected an integer from 1 to 4')
  assert.match((await told('../count')).err, 'available templates: count')
  assert.match((await told('count', '--', 'echo')).err, 'are mutually exclusive')
})
