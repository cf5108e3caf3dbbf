// Tests that a job uses the module versions of its home at any site, or stays.
// group: home-campus

import { assert, eventually, suite } from '../../harness.ts'
import type { Campus } from '../campus.ts'
import { inOneBatch } from '../native/batches.ts'
import { nativeUser } from '../native/native-site.ts'
import { homeCampus } from './home-campus.ts'
import { manyModules } from './module-trees.ts'
import { waysAt, type Files } from './ways.ts'

let campus: Campus
let owner: string
const t = suite('campus: module versions of the home')
const together = inOneBatch(t)
t.before(async (ctx) => {
  const shared = await homeCampus()
  campus = shared
  owner = shared.newUser(ctx)
  for (const id of ['slurm', 'south'] as const) {
    const user = campus.site(id).user(owner)
    user.write('probe/job.sh', '#!/bin/bash\nmodule load nwchem/2024\n')
    await eventually(async () => {
      const { out, err } = await user.attempt('gridnode explain job.sh', { cwd: 'probe' })
      return !(out + err).includes('the job runs here')
    })
  }
})

const job = (code: string, more: Files = {}): Files => ({
  'job.sh': `#!/bin/bash\n${code} >version\n`,
  ...more,
})
const helper = (name: string): Files => ({ 'env.sh': `module load ${name}\n` })

/** A case without a reason must leave. */
const cases: Readonly<Record<string, readonly [Files, version: string, reason?: string]>> = {
  bare: [job('module purge; module load seqtool nwchem\nnwchem'), 'nwchem/2022.5'],
  partial: [job('ml nwchem/2022 || true\nnwchem'), 'nwchem/2022.5'],
  full: [job('V=2024; . ./env.sh; nwchem', helper('nwchem/$V')), 'nwchem/2024'],
  other: [job('module load lmp; lmp'), 'lmp/1.0', 'lacks the module lmp/1.0'],
  helper: [
    job('. ./env.sh; nwchem', helper('nwchem')),
    'nwchem/2022.5',
    'elsewhere, load nwchem/2022.5',
  ],
}

for (const [way, names] of [
  ['overflow', ['bare', 'partial', 'full', 'other']],
  ['inCopy', ['bare', 'helper']],
  ['departing', ['bare']],
] as const) {
  for (const name of names) {
    together(
      `[PLATFORM-9] ${way}: a job uses the version of its home, or stays: ${name}`,
      async () => {
        const [files, version, reason] = cases[name]!
        const { files: left, isAtHome, shown } = await waysAt(campus, owner)[way](name, files)
        assert.equal(
          [/version:(.*)/.exec(left)?.[1], isAtHome],
          [version, reason !== undefined],
          shown,
        )
        assert.match(shown.replaceAll(/\s+/g, ' '), reason ?? '')
      },
    )
  }
}

together('[PLATFORM-1] a job with 200 modules leaves with all of them', async () => {
  const load = `module load ${manyModules.join(' ')}`
  const count = 'module -t list 2>&1 | grep -c library-with'
  const left = await waysAt(campus, owner, load).overflow('many', job(count))
  assert.equal([/version:(.*)/.exec(left.files)?.[1], left.isAtHome], ['200', false], left.shown)
})

together('[PLATFORM-9] a job stays if the version of a module is not known', async () => {
  await campus.site('slurm').user(owner).run('module load nwchem/2021.1; module save mine')
  for (const [name, code, reason] of [
    ['none', 'module load siesta', 'the module siesta has no version'],
    ['computed', 'module load nwchem/$(expr 2000 + 22)', 'state the full version'],
    ['collection', 'module restore mine', 'its modules are not known'],
  ] as const) {
    const shown = await waysAt(campus, owner).preview(name, job(`${code}; true`))
    assert.match(shown, 'it stays at this site')
    assert.match(shown, reason)
  }
})

together(
  "[PLATFORM-9] the user's own defaults keep the job, and do not run on the proxy machine",
  async () => {
    const user = campus.site('slurm').user(owner)
    const mark = `exec touch ${user.home}/ran-on-[exec hostname]`
    user.write('modules/nwchem/2030', `#%Module\n${mark}\n`)
    user.write('modules/nwchem/.version', '#%Module\nset ModulesVersion 2030\n')
    const { isAtHome, shown } = await waysAt(
      campus,
      owner,
      'MODULEPATH=~/modules:$MODULEPATH',
    ).overflow('shadowed', job('module load nwchem; echo $LOADEDMODULES'))
    assert.equal(isAtHome, true, shown)
    assert.match(shown, 'the version of the module nwchem is not known')
    assert.match(await user.run('echo ran-on-*'), /^ran-on-n\d\n$/)
  },
)

together(
  '[PLATFORM-9] names match as before if the home lacks a module, but not if it is only excluded',
  async () => {
    const user = nativeUser(campus, 'slurm', 'slurm', owner)
    await user.enter('names')
    const run = (code: string, variables = '') =>
      user.run(`${variables} sbatch -W -t 2 --mem 100 -o log --wrap '${code}' >&2; cat log`)
    assert.equal(await run('module load orca lmp; orca; lmp'), 'orca/5\nlmp/2.0')
    const sites = 'GRIDNODE_BATCH_OPTIONS=--sites=south.example'
    assert.equal(await run('module load nwchem; nwchem', sites), 'nwchem/2022.5')
  },
)

t('[PLATFORM-9] a home with Environment Modules resolves names as its jobs do', async () => {
  const user = campus.site('south').user(owner)
  user.write('resolved/job.sh', '#!/bin/bash\nmodule load nwchem\nnwchem\n')
  for (const before of [':', 'module load nwchem/2024']) {
    const options = `-qw -t 1m -m 64MiB --rank 'site == "slurm.example" ? 1 : 0'`
    const [atHome, elsewhere, where] = (
      await user.run(
        `${before}; ./job.sh; job=$(gridnode submit ${options} job.sh)
        gridnode logs $job; gridnode status $job | grep -om1 slurm.example`,
        { cwd: 'resolved' },
      )
    ).split('\n')
    assert.equal([elsewhere, where], [atHome, 'slurm.example'])
  }
})
