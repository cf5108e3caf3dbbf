// Tests, with real sites, jobs that depend on their surroundings: the software of a site, the
// start directory of PBS, and a partition.
// group: batch-sites

import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Context } from '../../../cli/base/command.ts'
import { softwareOnlyElsewhere } from '../../../cli/submit/software/home-software.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { attempt, place } from '../batch-place.ts'
import type { Federation } from '../federation.ts'
import { batchSites } from '../shared-sites.ts'

const t = suite('surroundings of a job')
let federation: Federation
let folder = ''

t.before(async (ctx) => {
  if (spawnSync('bwrap', ['--version']).status !== 0) ctx.skip('needs bwrap')
  folder = ctx.tmp()
  const modules = join(folder, 'modules.txt')
  writeFileSync(modules, 'fftw/3.3\n')
  const set = { 'platform.modules_file': `"${modules}"`, 'platform.cvmfs': '["stack.example"]' }
  federation = await batchSites(ctx, { 'b.example': set })
})

t('[PLATFORM-8] a job goes to the site with its software, or has a note', async () => {
  const [home] = federation.sites
  const here = place(folder, 'modules', { node: home!.directory, flavour: 'slurm' })
  const context = { client: () => home!.client, terminal: { env: here.env } } as unknown as Context
  const ask = (script: string) => softwareOnlyElsewhere(context, { script, args: [], options: {} })
  await eventually(async () => (await ask('module load fftw')) !== undefined)
  assert.equal(
    await Promise.all(['module load fftw', '. /cvmfs/stack.example/init', 'ml other'].map(ask)),
    [
      'the site lacks the module fftw, which b.example has',
      'the site lacks the CVMFS repository stack.example, which b.example has',
      undefined,
    ],
  )
  const outcome = (command: string, ...options: string[]): string => {
    const script = `${command}; echo $GRIDNODE_SITE >site`
    const { err } = attempt(here, ['sbatch', '-W', ...options, '--wrap', script])
    return readFileSync(join(here.directory, 'site'), 'utf8') + err
  }
  assert.equal(outcome('module load fftw/3.3'), 'b.example\n')
  assert.equal(outcome('ls /cvmfs/stack.example'), 'b.example\n')
  const noted = outcome('module load other', '-p', 'lab')
  assert.match(noted, /^a\.example\n[^]*without its software: the site lacks the module other/)
  assert.match(noted, 'the partition or queue lab is only a label')
})

t('a PBS script that relies on its start in the home directory runs elsewhere', async () => {
  const here = place(folder, 'pbs', { node: federation.sites[0]!.directory, flavour: 'posix' })
  const home = here.env['HOME']!
  const directory = join(home, 'project')
  mkdirSync(directory, { recursive: true })
  writeFileSync(join(home, 'settings.sh'), 'WORD=found\n')
  const script =
    '#!/bin/bash -l\n#GRID --sites b.example\n. ./settings.sh; cd project; echo $WORD >out\n'
  writeFileSync(join(directory, 'job.sh'), script)
  const { code, err } = attempt({ ...here, directory }, ['qsub', '-W', 'block=true', 'job.sh'])
  assert.equal([code, readFileSync(join(directory, 'out'), 'utf8')], [0, 'found\n'], err)
})
