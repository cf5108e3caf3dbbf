// Tests the platform of a job, module lists, and the reasons that exclude a site.

import { withContainerProgram } from '../../../../protocol/rules/jobs/container-program.ts'
import { requiredGpuModel } from '../../../../protocol/rules/jobs/gpu-model.ts'
import { requiredCpuFeatures } from '../../../../protocol/rules/jobs/platform/cpu-features.ts'
import { distributionOf } from '../../../../protocol/rules/jobs/platform/distribution.ts'
import {
  type Platform,
  platformFrom,
  platformNamesMax,
} from '../../../../protocol/rules/jobs/platform/job-platform.ts'
import {
  missingModule,
  moduleListOf,
} from '../../../../protocol/rules/jobs/platform/module-list.ts'
import {
  platformMismatch,
  type SiteFacts,
} from '../../../../protocol/rules/jobs/platform/site-platform.ts'
import { compileRequirement } from '../../../../protocol/rules/jobs/requirements.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('platform requirements of jobs')
const listOf = (names: readonly string[], separators = '.') =>
  moduleListOf(
    names.map((name) => ({ name })),
    { separators, loaded: [] },
  ).modules

t('[PLATFORM-1] a platform has every module, or keeps its job at home with the reason', () => {
  const modules = (count: number) => Array.from({ length: count }, (_, at) => `dependency/${at}`)
  const site: SiteFacts = { attributes: {}, modules: listOf(modules(platformNamesMax + 1)) }
  assert.equal(platformFrom({ modules: [], arch: undefined }), undefined)
  const all = modules(platformNamesMax)
  assert.equal(platformFrom({ shell_modules: [...all, ...all] }), { shell_modules: all })
  assert.equal(platformMismatch({ shell_modules: all }, site), undefined)
  for (const names of [modules(platformNamesMax + 1), ['x'.repeat(257)]]) {
    const platform = platformFrom({ modules: names, cpu_features: ['avx2'] })!
    assert.equal(platform, { cpu_features: ['avx2'], oversized: 1 })
    assert.match(platformMismatch(platform, site)!.detail, 'at most 1000 modules')
  }
})

t('[PLATFORM-3] module names match by leading path components and by version prefix', () => {
  const names = ['base2019', 'apps/solver/1.0', 'gcc/9.3.0', 'gcc-tools/2', 'R/4.3-foss', 'x/13']
  const found = (separators: string, wanted: string): string =>
    wanted
      .split(' ')
      .filter((name) => !missingModule(listOf(names, separators), [name]))
      .join(' ')
  const exact = 'base2019 apps apps/solver apps/solver/1.0 gcc gcc/9.3.0'
  assert.equal(found('', `${exact} base gcc/9 r app`), exact)
  assert.equal(found('.', 'gcc/9 gcc/9.3 gcc/13 x/1 R/4 R/4.3'), 'gcc/9 gcc/9.3 R/4')
  assert.equal(found('.-', 'R/4.3 gcc-tools gcc/2'), 'R/4.3 gcc-tools')
})

t(
  "[PLATFORM-3] lookups among a site's 5,000 modules have no false matches; an oversized list is truncated",
  () => {
    const names = Array.from({ length: 10_000 }, (_, at) => `tool${at % 777}/${at}.0-foss-2023a`)
    const modules = listOf(names.filter((_, at) => at % 2 === 0))
    assert.ok(names.every((name, at) => !missingModule(modules, [name]) === (at % 2 === 0)))
    const long = names.map((name) => ({ name: name.padEnd(199, 'x') }))
    assert.equal(moduleListOf(long, modules).omitted, 5_500)
  },
)

t('[PLATFORM-5] a mismatch names what the site has and what the job needs', () => {
  const attributes = {
    arch: 'x86_64',
    libc: '2.17',
    distribution: 'rhel-7',
    cpu_features: ['avx'],
    programs: ['perl'],
  }
  const current: SiteFacts = { attributes, modules: listOf(['gcc/13']) }
  const gateway: SiteFacts = { attributes: {}, modules: 'unpublished' }
  const hint = '; to use it anyway, name it in --sites'
  const cases: readonly (readonly [SiteFacts, Platform, string | undefined])[] = [
    [
      current,
      { libc: '2.9', cpu_features: ['avx2|avx'], programs: ['perl'], modules: ['gcc'] },
      undefined,
    ],
    [current, { arch: 'aarch64' }, "is x86_64, but the job's software is for aarch64"],
    [current, { libc: '2.28' }, "has glibc 2.17, but the job's software needs 2.28"],
    [current, { distribution: 'rhel-8' }, "runs rhel-7, but the job's software needs rhel-8"],
    [current, { cpu_features: ['avx2'] }, 'lacks the CPU feature avx2'],
    [current, { programs: ['Rscript'] }, 'lacks the program Rscript'],
    [current, { modules: ['gcc/9'] }, 'lacks the module gcc/9'],
    [
      { attributes: {}, modules: 'none' },
      { libc: '2.28', modules: ['gcc'] },
      'lacks the module gcc',
    ],
    [gateway, { modules: ['gcc/13'] }, `does not publish the module gcc/13${hint}`],
    [gateway, { libc: '2.28' }, `does not publish its C library${hint}`],
  ]
  for (const [site, needs, reason] of cases) {
    assert.equal(platformMismatch(needs, site)?.detail, reason && `the site ${reason}`)
  }
})

t('[PLATFORM-4] a CPU feature under OR or NOT is not requested from the scheduler', () => {
  assert.equal(requiredCpuFeatures({ requirements: '"avx2" in cpu_features && arch != "x"' }), [
    'avx2',
  ])
  assert.equal(requiredCpuFeatures({ requirements: '"avx2" in cpu_features || arch == "x"' }), [])
  assert.equal(requiredCpuFeatures({ requirements: '!("avx2" in cpu_features)' }), [])
})

t('[PLATFORM-2] os-release maps to a distribution name, and Rocky Linux maps to RHEL', () => {
  const releases = [
    'ID="rocky"\nVERSION_ID="8.9"',
    'VERSION_ID=12\nID=debian',
    'ID=ubuntu\nVERSION_ID="22.04"',
    'ID=arch',
  ]
  assert.equal(releases.map(distributionOf), ['rhel-8', 'debian-12', 'ubuntu-22.04', 'arch'])
})

t('a GPU model in --require remains the last term when other terms are added', () => {
  const site = { gpu_models: 'v100,a100', arch: 'a', software_apptainer: '1' }
  for (const rest of ['', '(arch == "a" || false) && ', 'arch.contains("a") && ']) {
    const stated = withContainerProgram(`${rest}gpu_model == "a100"`, 'apptainer')
    assert.equal(requiredGpuModel(stated), 'a100')
    const compiled = compileRequirement(stated)
    assert.equal(compiled.ok && compiled.value(site), { ok: true, value: true })
  }
})
