// Tests the licensed paths, the stand-ins and the proposal with the real Lmod and Environment Modules.

import { existsSync } from 'node:fs'
import { localMachine, parseConfig } from '../../../../node/config/config.ts'
import { configText, initDefaults } from '../../../../node/config/text.ts'
import { checkLicensedModules } from '../../../../node/monitoring/names/licensed-modules.ts'
import { proposedKeys, proposeExport } from '../../../../node/packing/propose-export.ts'
import { withheldDirectory } from '../../../../protocol/rules/jobs/platform/home-software.ts'
import { assert, suite } from '../../../harness.ts'
import { createTree, openSite, profileOf, shell, tcl } from './software-rig.ts'

const t = suite('exported module trees')
const programs = (names: string) =>
  Object.fromEntries(names.split(' ').map((name) => [`${name}/run`, '']))

t('[EXPORT-10] a misspelled entry and an omitted licensed module are reported', async (ctx) => {
  const apps = createTree(ctx, {
    ...programs('v6/bin'),
    'mf/VASP/6': tcl('prepend-path PATH @/v6/bin'),
    'mf/solver/1': tcl(),
    'mf/gcc/1': tcl('close [open @/ran w]\nprepend-path MODULEPATH @/below'),
  })
  const check = async (licensed: string, noExport = '[]'): Promise<string[]> => {
    const set = {
      'data.export_software': `["${apps}"]`,
      'data.licensed_modules': licensed,
      'data.no_export': noExport,
    }
    const text = configText({ site: 'a', listen: [], scheduler: 'embedded', set }, localMachine())
    const config = parseConfig(text, '', localMachine())
    const found = await checkLicensedModules(config, profileOf(ctx, true, `${apps}/mf`))
    return found.map(({ verdict, name }) => `${verdict} ${name}`)
  }
  assert.equal(await check('["VSAP", "slover", "ansys*"]'), [
    'pending vasp',
    'misspelled VSAP',
    'missing slover',
    'pending ansys*',
  ])
  assert.equal(await check('["VASP", "Solver"]'), [])
  assert.equal(await check('[]', `["${apps}/v6"]`), [])
  if (process.getuid!() === 0) assert.ok(!existsSync(`${apps}/ran`), 'root runs no modulefile')
  assert.notMatch(initDefaults().text, /licensed_modules/)
})

for (const system of ['Lmod', 'Environment Modules']) {
  const isLmod = system === 'Lmod'

  t(
    `[EXPORT-4] [EXPORT-8] ${system}: licensed installations are found under any name`,
    async (ctx) => {
      const apps = createTree(ctx, {
        ...programs(
          'chem/g16 chem/xtb/6/bin fftw/3/lib gcc/12/bin v6/bin old/vasp5 m24/bin st/bin scratch ../local/ab/bin',
        ),
        'mf/core/fftw/3': tcl('prepend-path LD_LIBRARY_PATH @/fftw/3/lib', 'setenv APPS @'),
        'mf/core/xtb/6': tcl('prepend-path PATH @/chem/xtb/6/bin'),
        'mf/core/gcc/12': tcl(
          'set top @',
          'setenv TOP $top',
          'prepend-path MODULEPATH $top/mf/gcc',
        ),
        'mf/core/gaussian/16': tcl(
          'set top @',
          'setenv BASE $top',
          'setenv g16root $top/chem',
          'setenv GAUSS_SCRDIR @/scratch',
          'prepend-path PATH $top/chem/g16:/usr/local/bin:/bin',
          'prepend-path LD_LIBRARY_PATH @/fftw/3/lib',
        ),
        'mf/core/abaqus/1': tcl('prepend-path PATH @/../local/ab/bin'),
        'mf/core/stata/2': tcl('prepend-path PATH $env(UNSET)/bin'),
        'users/modules/vasp/1': tcl('exec touch @/evaluated'),
        'mf/gcc/VASP/6': tcl('module load fftw/3', 'prepend-path PATH $env(TOP)/v6/bin'),
        ...(isLmod
          ? {
              'mf/core/stata/.1.lua':
                'load("fftw/3")\nprepend_path("PATH", pathJoin(os.getenv("APPS"), "st/bin"))',
              'extra/modulefiles/matlab/24.lua':
                'prepend_path("PATH", pathJoin("@", "m" .. myModuleVersion(), "bin"))',
            }
          : {
              'mf/core/stata/.1': tcl('module load fftw/3', 'prepend-path PATH $env(APPS)/st/bin'),
              'extra/modulefiles/matlab/24': tcl(
                'prepend-path PATH @/m[file tail [module-info name]]/bin',
              ),
            }),
      })
      shell(apps, 'chmod 777 users/modules')
      const profile = profileOf(ctx, isLmod, `${apps}/mf/core`)
      const licensed = ['abaqus', 'gaussian', 'stata', 'vasp']
      const site = await openSite(ctx, apps, { profile, licensed: [...licensed, 'matlab'] })
      const outside = apps.replace(/apps$/, 'local/ab')
      assert.equal(await site.service().licensedPaths(), [
        ...['chem/g16', 'm24', 'old/vasp5', 'st', 'v6'].map((one) => `${apps}/${one}`),
        outside,
      ])
      assert.equal(
        [
          await site.refusalOf('v6'),
          await site.refusalOf('fftw/3'),
          site.log.map((one) => one.split(';')[0]),
        ],
        ['licensed', false, ['cannot evaluate licensed modulefiles']],
      )
      assert.ok(!existsSync(`${apps}/evaluated`))

      const proposal = await proposeExport(profile)
      assert.equal(proposal, { exportedSoftware: [apps, outside], licensedModules: licensed })
      const text = configText(
        { site: 'a', listen: [], scheduler: 'embedded' },
        localMachine(),
        proposedKeys(proposal),
      )
      const exported = (config: string) =>
        parseConfig(config, '', localMachine()).data.exportedSoftware
      assert.equal(
        [exported(text), exported(text.replace('#export_', 'export_'))],
        [[], [apps, outside]],
      )
    },
  )

  t(
    `[EXPORT-3] ${system}: defaults are kept, and a stand-in acts only when it is loaded`,
    async (ctx) => {
      const secret = tcl('setenv V secret')
      const apps = createTree(ctx, {
        ...Object.fromEntries(
          ['all/a/1', 'mf/a/2', 'mf/b/1', 'mf/b/2', 'all/c/1'].map((name) => [
            name,
            tcl(`append-path V ${name}`),
          ]),
        ),
        'mf/b/.version': tcl('set ModulesVersion 1'),
        'mf/vasp/6': secret,
        'mf/own/1': secret,
        'mf/group/1': secret,
        '../other/1': secret,
        'mf/db/1': tcl('setenv DB_PASSWORD secret123x'),
        'mf/vasp/5.lua': 'setenv("V", "secret")',
      })
      shell(
        `${apps}/mf`,
        'chmod 750 own/1 group; ln -s ../../all/a/1 a; ln -s $PWD/../all/a/1 a/default; ln -s ../all/c; ln -s ../../other/1 far',
      )
      const site = await openSite(ctx, apps, { licensed: ['vasp'] })
      const copy = await site.unpack(await site.list('mf', { content: 'modulefiles' }))
      const profile = profileOf(ctx, isLmod, `${copy}/mf`)
      const run = (script: string): string =>
        shell(
          copy,
          `HOME=$PWD strace -f -e trace=file -o trace bash -c '. ${profile}; ${script}' 2>/dev/null
        grep -o '${withheldDirectory}/[^"]*' trace | uniq`,
        )
      assert.equal(shell(copy, `rm -r ${apps}; grep -r secret . || true`), '')
      assert.equal(
        run(
          'for c in avail spider whatis show help unload; do module $c vasp; done; module load a b c; echo $V',
        ),
        'all/a/1:mf/b/1:all/c/1\n',
      )
      for (const file of [
        'vasp/6',
        'own/1',
        'group/1',
        'db/1',
        'far',
        ...(isLmod ? ['vasp/5.lua'] : []),
      ]) {
        assert.equal(
          run(`module load ${file.replace('.lua', '')} || echo failed`),
          `failed\n${withheldDirectory}${apps}/mf/${file}\n`,
        )
      }
    },
  )
}
