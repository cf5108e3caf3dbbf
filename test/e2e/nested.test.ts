// Tests gridnode as the scheduler of gridnode: a Slurm site that uses the commands of `gridnode
// compat`.

import { join } from 'node:path'
import { assert, suite } from '../harness.ts'
import { attempt, place, run } from './batch-place.ts'
import { openFederation } from './federation.ts'
import { program } from './site.ts'

const t = suite("gridnode as another site's scheduler")

t(
  "a site whose scheduler is another site's emulated Slurm offers that site's cores and runs an array",
  async (ctx) => {
    const inner = await openFederation(ctx, { sites: [{ name: 'inner.example', cores: 3 }] })
    const folder = ctx.tmp()
    const work = place(folder, 'work', { node: inner.sites[0]!.directory, flavour: 'slurm' })
    const outer = await openFederation(ctx, {
      within: ['env', `HOME=${work.env['HOME']}`],
      sites: [
        {
          name: 'outer.example',
          scheduler: 'slurm',
          set: { 'scheduler.bin': JSON.stringify(join(folder, 'slurm-bin')) },
        },
      ],
    })
    const at = (command: string): string[] => [program, command, '--dir', outer.sites[0]!.directory]
    const [offer] = JSON.parse(run(work, [...at('offers'), '--json'])) as { coresTotal: number }[]
    assert.equal(offer?.coresTotal, 3)
    const script = 'echo task $GRIDNODE_TASK_ID of $GRIDNODE_SITE; exit $GRIDNODE_TASK_ID'
    const { out } = attempt(work, [
      ...at('submit'),
      '-q',
      '--wait',
      '-t',
      '5m',
      '--array',
      '0,3',
      '--',
      'sh',
      '-c',
      script,
    ])
    const [job = ''] = out.split('\n')
    assert.match(run(work, [...at('status'), job]), /^3 +failed +outer\.example +3 /m)
    for (const task of ['0', '3']) {
      assert.equal(
        run(work, [...at('logs'), job, '--task', task]),
        `task ${task} of outer.example\n`,
      )
    }
  },
)
