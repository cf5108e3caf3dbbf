// Tests that a job uses the module versions of its home at any site, or stays.

import { assert, eventually, suite } from '../../harness.ts'
import { openCampus, type Campus } from '../campus.ts'
import { inPlace, nativeUser } from '../native/native-site.ts'
import { setUpOverflow, slurmDirectory } from '../overflow/overflow-site.ts'
import type { CampusSite } from '../site.ts'
import { waysAt, type Files } from './ways.ts'

/** Each module provides a program of its name, which prints the module's full name. */
function install(top: string, names: string, defaults: Files = {}) {
  return (site: CampusSite): void => {
    const root = site.user('root')
    for (const name of names.split(' ')) {
      root.write(`${top}/${name}/bin/${name.split('/')[0]}`, `#!/bin/sh\necho ${name}\n`)
      root.write(`${top}/modulefiles/${name}`, `#%Module\nprepend-path PATH ${top}/${name}/bin\n`)
    }
    for (const [name, version] of Object.entries(defaults)) {
      root.write(`${top}/modulefiles/${name}/.version`, `#%Module\nset ModulesVersion ${version}\n`)
    }
  }
}

let campus: Campus
const t = suite('campus: module versions of the home')
t.before(async (ctx) => {
  const configuration = [`AuthInfo=socket=${slurmDirectory}/munge/socket,cred_expire=10`]
  const home = 'gmx/2021.1 gmx/2022.5 gmx/2024 lmp/1.0 cp2k/9 vasp'
  const host = 'gmx/2021.1 gmx/2022.5 gmx/2022.6 gmx/2024 lmp/2.0 cp2k/9.1 vasp orca/5'
  campus = await openCampus(ctx, {
    sites: {
      slurm: { slurm: { configuration }, prepare: install('/apps', home, { gmx: '2022.5' }) },
      sge: { prepare: install('/sw', host, { gmx: '2021.1' }) },
    },
    set: inPlace,
  })
  await setUpOverflow(campus.site('slurm'))
  for (const id of ['slurm', 'sge'] as const) {
    const ada = campus.site(id).user('ada')
    ada.write('probe/job.sh', '#!/bin/bash\nmodule load gmx/2024\n')
    await eventually(async () => {
      const { out, err } = await ada.attempt('gridnode explain job.sh', { cwd: 'probe' })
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
  bare: [job('module purge; module load seqtool gmx\ngmx'), 'gmx/2022.5'],
  partial: [job('ml gmx/2022 || true\ngmx'), 'gmx/2022.5'],
  full: [job('V=2024; . ./env.sh; gmx', helper('gmx/$V')), 'gmx/2024'],
  other: [job('module load lmp; lmp'), 'lmp/1.0', 'lacks the module lmp/1.0'],
  longer: [job('module load cp2k/9; cp2k'), 'cp2k/9', 'lacks the module cp2k/9'],
  none: [job('module load vasp; vasp'), 'vasp', 'the module vasp has no version'],
  helper: [job('. ./env.sh; gmx', helper('gmx')), 'gmx/2022.5', 'elsewhere, load gmx/2022.5'],
  computed: [job('module load gmx/$(expr 2000 + 22); gmx'), 'gmx/2022.5', 'state the full version'],
  collection: [job('module restore mine; gmx'), 'gmx/2021.1', 'its modules are not known'],
}

t('[PLATFORM-9] a job uses the version of its home, or stays', async () => {
  await campus.site('slurm').user('ada').run('module load gmx/2021.1; module save mine')
  const ways = waysAt(campus)
  const check = async (way: 'overflow' | 'departing' | 'inCopy', name: string): Promise<void> => {
    const [files, version, reason] = cases[name]!
    const { files: left, isAtHome, shown } = await ways[way](name, files)
    assert.equal(
      [way, name, /version:(.*)/.exec(left)?.[1], isAtHome],
      [way, name, version, reason !== undefined],
      shown,
    )
    assert.match(shown.replaceAll(/\s+/g, ' '), reason ?? '')
  }
  await Promise.all(Object.keys(cases).map((name) => check('overflow', name)))
  for (const name of ['bare', 'helper']) {
    await check('inCopy', name)
    await check('departing', name)
  }
})

t(
  "[PLATFORM-9] the user's own defaults keep the job, and do not run on the proxy machine",
  async () => {
    const ada = campus.site('slurm').user('ada')
    const mark = `exec touch ${ada.home}/ran-on-[exec hostname]`
    ada.write('modules/gmx/2030', `#%Module\n${mark}\n`)
    ada.write('modules/gmx/.version', '#%Module\nset ModulesVersion 2030\n')
    const { isAtHome, shown } = await waysAt(campus, 'MODULEPATH=~/modules:$MODULEPATH').overflow(
      'shadowed',
      job('module load gmx; echo $LOADEDMODULES'),
    )
    assert.equal(isAtHome, true, shown)
    assert.match(shown, 'the version of the module gmx is not known')
    assert.match(await ada.run('echo ran-on-*'), /^ran-on-n\d\n$/)
  },
)

t('[PLATFORM-9] names match as before if the home lacks a module, or is excluded', async () => {
  const ada = nativeUser(campus, 'slurm', 'slurm')
  await ada.enter('names')
  const run = (code: string, variables = '') =>
    ada.run(`${variables} sbatch -W -t 2 --mem 100 -o log --wrap '${code}' >&2; cat log`)
  assert.equal(await run('module load orca lmp; orca; lmp'), 'orca/5\nlmp/2.0')
  const sites = 'GRIDNODE_BATCH_OPTIONS=--sites=sge.example'
  assert.equal(await run('module load gmx; gmx', sites), 'gmx/2021.1')
})

t('[PLATFORM-9] a home with Environment Modules resolves names as its jobs do', async () => {
  const ada = campus.site('sge').user('ada')
  ada.write('resolved/job.sh', '#!/bin/bash\nmodule load gmx\ngmx\n')
  for (const before of [':', 'module load gmx/2024']) {
    const options = `-qw -t 1m -m 64MiB --rank 'site == "slurm.example" ? 1 : 0'`
    const [atHome, elsewhere, where] = (
      await ada.run(
        `${before}; ./job.sh; job=$(gridnode submit ${options} job.sh)
        gridnode logs $job; gridnode status $job | grep -om1 slurm.example`,
        { cwd: 'resolved' },
      )
    ).split('\n')
    assert.equal([elsewhere, where], [atHome, 'slurm.example'])
  }
})

t("[PLATFORM-10] a job stays if it uses a variable of Grid Engine's starter method", async () => {
  const [root, ada] = ['root', 'ada'].map((name) => campus.site('sge').user(name))
  root!.write('/sw/starter', '#!/bin/sh\nexport NODE_DISK=/tmp\nexec "$@"\n')
  ada!.write('starter/job.sh', '#!/bin/bash\ncd "$NODE_DISK"\n')
  const explain = () =>
    ada!.run('gridnode explain job.sh 2>&1 | tr -s " \\n" " "', { cwd: 'starter' })
  assert.equal((await explain()).includes('it uses'), false)
  await root!.run('qconf -mattr queue starter_method /sw/starter main')
  assert.match(await explain(), 'it uses $NODE_DISK, which this cluster sets')
})
