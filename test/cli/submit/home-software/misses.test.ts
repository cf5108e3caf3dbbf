// Tests that a run does not count if the site's software differed from its layer.

import { execFileSync } from 'node:child_process'
import { chmodSync, chownSync, writeFileSync } from 'node:fs'
import { softwareMiss } from '../../../../cli/results/check/misses/sent-software.ts'
import type { TaskView } from '../../../../cli/results/check/misses/task-view.ts'
import type { Lookup } from '../../../../protocol/rules/jobs/data/lookups.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite("misses in the home's software")

t('[SOFT-6] removed, withheld and unreplaced files are misses', (ctx) => {
  const top = ctx.tmp()
  const files = 'tool/d/public tool/d/group slurm/bin/sort slurm/bin/squeue'
  const links = 'ln -s tool/d/public sent-link; ln -s tool/d/public other-link'
  execFileSync(
    'sh',
    ['-c', `mkdir -p tool/d slurm/bin; touch ${files}; chmod 640 tool/d/group; ${links}`],
    {
      cwd: top,
    },
  )
  const missOf = (kind: Lookup['kind'], name: string, listedEpochMs = Infinity) => {
    const layers = [{ path: `${top}/tool`, omitted: [], listedEpochMs }]
    const software = { layers, trees: [top], ofHost: [`${top}/slurm`], probed: [] }
    const view = {
      record: { root: '/home/ada/run', snapshot: { software, links: [`${top}/sent-link`] } },
      rules: { home: '/home/ada' },
      layers: [],
      seen: new Set(),
      openedNames: new Set(['sort']),
    }
    const miss = softwareMiss({ kind, path: `${top}/${name}` }, view as unknown as TaskView)
    return typeof miss === 'object' ? `${miss.kind} ${miss.path.slice(top.length + 1)}` : miss
  }
  assert.equal(missOf('opened', 'tool/d/public'), 'none')
  assert.equal(missOf('opened', 'sent-link'), 'none')
  assert.equal(missOf('opened', 'other-link'), 'missing other-link')
  assert.equal(missOf('opened', 'tool/d/removed', 1), 'read tool/d/removed')
  assert.equal(missOf('listed', 'tool/d'), 'listed tool/d/group')
  assert.equal(missOf('missing', 'slurm/bin/sort'), 'missing slurm/bin/sort')
  assert.equal(missOf('missing', 'slurm/bin/squeue'), 'none')
})

t('[HOST-6] a program of a layer is a miss if it has privileges at the home', (ctx) => {
  if (process.getuid!() !== 0) ctx.skip('needs root')
  const top = ctx.tmp()
  const path = `${top}/tool`
  const layers = [{ path: top, omitted: [], listedEpochMs: Infinity }]
  const software = { layers, trees: [top], ofHost: [], probed: [] }
  const view = { record: { root: '/run', snapshot: { software } }, rules: { home: '/home/ada' } }
  writeFileSync(path, '')
  chownSync(path, 1, 1)
  const missWith = (mode: number) => {
    chmodSync(path, mode)
    return softwareMiss({ kind: 'opened', path }, { ...view, layers: [] } as unknown as TaskView)
  }
  const miss = { kind: 'traced', path }
  assert.equal([0o755, 0o4755, 0o2755].map(missWith), ['none', miss, miss])
})
